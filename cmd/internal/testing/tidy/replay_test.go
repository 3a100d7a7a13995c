package tidy

import (
	"strings"
	"testing"
)

func TestEveryTestInSimulatedTimeCanBeRepeated(t *testing.T) {
	const call = "synctest" + ".Test("
	found := false
	for _, f := range allSources(t) {
		switch {
		case !strings.Contains(f.text, call):
		case f.dir == "internal/replay":
			found = true
		default:
			t.Errorf("%s starts its own synctest bubble, which no seed repeats: call replay.Test", f.path)
		}
	}
	if !found {
		t.Error("the search misses the call in internal/replay")
	}
}
