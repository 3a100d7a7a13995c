package main

import (
	_ "embed"
	"fmt"
	"path"
	"regexp"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants"
)

//go:embed targets.txt
var targets string

// safetyMutants returns the mutants of targets.txt, by the directory of their package.
func safetyMutants(root string) (map[string]*mutants.Set, error) {
	sets := map[string]*mutants.Set{}
	for line := range strings.Lines(targets) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		file, functions := words[0], words[1:]
		dir := path.Dir(file)
		if sets[dir] == nil {
			sets[dir] = mutants.New(root)
		}
		if err := sets[dir].Add(file, functions, mutants.Conditions|mutants.Boundaries); err != nil {
			return nil, err
		}
		for _, name := range append(functions, `\w+`) {
			if !regexp.MustCompile(`\nfunc (\(.*\) )?` + name + `\(`).MatchString(sets[dir].Files[file]) {
				return nil, fmt.Errorf("%s has no function %s: update targets.txt", file, name)
			}
		}
	}
	return sets, nil
}

// chargeMutants returns the mutants that each remove a charge of steps from the state machine.
func chargeMutants(root string) (map[string]*mutants.Set, error) {
	set := mutants.New(root)
	return map[string]*mutants.Set{"core": set}, set.AddStateMachine(mutants.Charges)
}
