package pattern

import (
	"regexp/syntax"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestAnOversizedPatternOfAUserIsRefusedBeforeItIsExpanded(t *testing.T) {
	literal := "(?:" + strings.Repeat("a", 1900) + "){1000}"
	for _, text := range []string{literal, "(?!b)" + literal, strings.Repeat("(?:.?){1000}", 6)} {
		if _, err := CompileBounded(text); err == nil || !strings.Contains(err.Error(), "10000") {
			t.Errorf("%.30q: %v", text, err)
		}
	}
	result := testing.AllocsPerRun(1, func() { _, _ = CompileBounded(literal) })
	if result > 50 {
		t.Errorf("the refusal takes %v allocations", result)
	}
}

func TestTheEstimateNeverExceedsTheCompiledSize(t *testing.T) {
	parts := []string{"a", "bc", ".", "[^\\x00-\\x{10ffff}]", "(", "(?:", ")", ")", "|", "*", "?", "{0}", "{3}", "{2,}", "{1,4}", "^"}
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOfN(rapid.SampledFrom(parts), 0, 8).Draw(t, "parts"), "")
		re, err := syntax.Parse(text, syntax.Perl)
		if err != nil {
			return
		}
		p, err := Compile(text)
		if err != nil || instructionsMin(re) > p.Size() {
			t.Fatalf("%q: estimated %d instructions, compiled %+v (%v)", text, instructionsMin(re), p, err)
		}
	})
}
