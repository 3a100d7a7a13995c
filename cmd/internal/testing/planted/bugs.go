package main

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

//go:embed bugs.yaml
var bugsYAML string

// bug is an entry of bugs.yaml. The package documentation explains the fields.
type bug struct {
	Name, Breaks string
	Edit         edit `yaml:",inline"`
	More         []edit
	Test         string
}

// edit replaces one text in a file.
type edit struct{ File, Old, New string }

// seedWord stands for the seed in the flags of a test that needs a search.
const seedWord = "SEED"

// needsSearch reports whether only some seeds of the test find the bug.
func (b bug) needsSearch() bool { return strings.Contains(b.Test, seedWord) }

// readBugs returns the entries of bugs.yaml.
func readBugs() ([]bug, error) {
	decoder := yaml.NewDecoder(strings.NewReader(bugsYAML))
	decoder.KnownFields(true)
	var bugs []bug
	if err := decoder.Decode(&bugs); err != nil {
		return nil, fmt.Errorf("bugs.yaml: %w", err)
	}
	names := map[string]bool{}
	for _, b := range bugs {
		if b.Name == "" || names[b.Name] || b.Breaks == "" || len(strings.Fields(b.Test)) < 2 {
			return nil, fmt.Errorf("bugs.yaml: bug %q needs a unique name, a guarantee, a package and a test", b.Name)
		}
		names[b.Name] = true
	}
	return bugs, nil
}

// finder returns the directory and the name of the test that finds the bug, and the test's flags.
func (b bug) finder() (dir, test string, flags []string) {
	words := strings.Fields(b.Test)
	return words[0], words[1], words[2:]
}

// selectBugs returns the bugs with the given names, or all of them if there are no names.
func selectBugs(bugs []bug, names []string) ([]bug, error) {
	if len(names) == 0 {
		return bugs, nil
	}
	var selected []bug
	for _, name := range names {
		i := slices.IndexFunc(bugs, func(b bug) bool { return b.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("bugs.yaml has no bug %q", name)
		}
		selected = append(selected, bugs[i])
	}
	return selected, nil
}
