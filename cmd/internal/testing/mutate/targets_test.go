package main

import (
	"go/parser"
	"go/token"
	"testing"
)

func TestEveryTargetExistsAndIsValidGoWithItsMutants(t *testing.T) {
	sets, err := safetyMutants("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	for dir, set := range sets {
		if len(set.List) == 0 {
			t.Errorf("%s has no mutant", dir)
		}
		for name, text := range set.Files {
			if _, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution); err != nil {
				t.Error(err)
			}
		}
	}
}
