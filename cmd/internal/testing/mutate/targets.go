package main

import (
	"go/build"
	"maps"
	"path"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants"
)

// testers returns the directories of the packages whose tests count for a mutant, in the order in which to try them.
type testers func(mutants.Mutant) []string

// safetyMutants returns the mutants of targets.txt, in the files that are compiled on this platform.
func safetyMutants(root string) (*mutants.Set, testers, error) {
	targets, err := mutants.ReadTargets(root)
	if err != nil {
		return nil, nil, err
	}
	set := mutants.New(root)
	for _, file := range slices.Sorted(maps.Keys(targets)) {
		compiled, err := build.Default.MatchFile(path.Split(path.Join(root, file)))
		if compiled {
			err = set.Add(file, targets[file].Mutates, mutants.Conditions|mutants.Boundaries)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return set, func(m mutants.Mutant) []string { return append([]string{path.Dir(m.File)}, targets[m.File].Testers...) }, nil
}

// chargeMutants returns the mutants that each remove a charge of steps from the state machine.
func chargeMutants(root string) (*mutants.Set, testers, error) {
	set := mutants.New(root)
	return set, func(mutants.Mutant) []string { return []string{"core"} }, set.AddStateMachine(mutants.Charges)
}
