package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEveryPathOfTheSafetyCodeExists(t *testing.T) {
	for _, spec := range safetyCode {
		pattern := strings.TrimPrefix(spec, ":!")
		if found, _ := filepath.Glob("../../../../" + pattern); len(found) == 0 && pattern[0] != '*' {
			t.Errorf("nothing matches %s", spec)
		}
	}
}

func TestOnlyNewLinesAreMutated(t *testing.T) {
	diff, err := os.ReadFile("testdata/change.diff")
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(parseDiff(string(diff))); got != "map[core/a.go:[2] core/b.go:[2 5]]" {
		t.Errorf("the new lines are %s", got)
	}
}
