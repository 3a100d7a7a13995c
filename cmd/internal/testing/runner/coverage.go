package main

import (
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

const coveredPackages = "./cmd/internal/cluster/groups,./cmd/internal/cluster/mover,./cmd/internal/cluster/pull,./cmd/internal/cluster/fragments," +
	"./cmd/internal/site/standby,./cmd/internal/site/failover/...,./cmd/internal/site/rejoin"

// coverage is the union of coverage profiles. Its keys are file names with ranges.
type coverage map[string]block

type block struct{ statements, count int }

type packageCoverage struct {
	Package    string
	Statements int
	Executed   int
}

func (c coverage) add(profile string) error {
	text, err := os.ReadFile(profile)
	if err != nil {
		return err
	}
	_, blocks, _ := strings.Cut(string(text), "\n") // the first line has the mode
	for line := range strings.Lines(blocks) {
		var place string
		var b block
		if _, err := fmt.Sscan(line, &place, &b.statements, &b.count); err != nil {
			return fmt.Errorf("%s: %q: %w", profile, line, err)
		}
		b.count += c[place].count
		c[place] = b
	}
	return nil
}

// write stores a profile for `go tool cover`.
func (c coverage) write(profile string) error {
	text := []byte("mode: count\n")
	for _, place := range slices.Sorted(maps.Keys(c)) {
		text = fmt.Appendln(text, place, c[place].statements, c[place].count)
	}
	return os.WriteFile(profile, text, 0o644)
}

// byPackage returns a row for each package, and one for their total.
func (c coverage) byPackage() []packageCoverage {
	rows := map[string]packageCoverage{}
	for place, b := range c {
		_, dir, _ := strings.Cut(path.Dir(place), "/cmd/internal/")
		for _, name := range []string{dir, "total"} {
			row := rows[name]
			row.Package = name
			row.Statements += b.statements
			if b.count > 0 {
				row.Executed += b.statements
			}
			rows[name] = row
		}
	}
	return slices.SortedFunc(maps.Values(rows), func(a, b packageCoverage) int { return strings.Compare(a.Package, b.Package) })
}
