package invariant

import (
	"slices"
	"strings"
	"testing"
)

func TestABrokenAssertionPanicsOnlyWithTheTag(t *testing.T) {
	counts.Clear()
	Check(true, "holds")
	defer func() {
		got, panicked := recover().(Violation)
		if len(violations) > 0 {
			got = <-Violations()
		}
		if panicked != Enabled || got.What != "broken" {
			t.Errorf("panicked: %v, with %+v", panicked, got)
		}
	}()
	Check(false, "broken")
}

func TestReportsGrowRareAndNeverBlock(t *testing.T) {
	counts.Clear()
	for range 1 << (cap(violations) + 1) {
		report("again")
	}
	var got []uint64
	for len(violations) > 0 {
		v := <-Violations()
		got = append(got, v.Count)
		if !strings.Contains(v.Stack, "invariant_test.go") {
			t.Errorf("the stack lacks the caller: %s", v.Stack)
		}
	}
	if len(got) != cap(violations) || !slices.Equal(got[:4], []uint64{1, 2, 4, 8}) {
		t.Errorf("reported the counts %v", got)
	}
}
