package main

import (
	"go/parser"
	"go/token"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants/mutant"
)

func TestEveryTargetExistsAndIsValidGoWithItsMutants(t *testing.T) {
	set, _, err := safetyMutants("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	if len(set.List) >= len(mutant.Reached) {
		t.Errorf("mutant.Reached is too short for %d mutants", len(set.List))
	}
	mutated := map[string]bool{}
	for _, m := range set.List {
		mutated[m.File] = true
	}
	targets, _ := mutants.ReadTargets("../../../..")
	for file, target := range targets {
		if !target.Whole() && !mutated[file] {
			t.Errorf("the listed functions of %s have no mutant", file)
		}
	}
	for name, text := range set.Files {
		if _, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution); err != nil {
			t.Error(err)
		}
	}
}
