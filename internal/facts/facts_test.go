package facts

import "testing"

type failures int

func (*failures) Helper()                 {}
func (f *failures) Errorf(string, ...any) { *f++ }

func TestARowFailsUnlessItsWholeResultMatches(t *testing.T) {
	for expected, want := range map[string]failures{"a [1 2] c": 0, "a ... c": 0, "": 1, "a": 1, "c": 1, "a ... b": 1, ". ...": 1} {
		var got failures
		Table{"a=1,2": expected}.Check(&got, func(situation string) (result string) {
			for word, v := range Words(situation) {
				result = Result(word, nil, v.Numbers(), If(false, "b"), If(true, "c"))
			}
			return result
		})
		if got != want {
			t.Errorf("%q fails %d times", expected, got)
		}
	}
}
