package simulation

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

const harmlessFile = "testdata/harmless.txt"

func fileLines(t *testing.T, path string) []string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// productCommands returns the subcommands that have none of their own, and the routes that may
// change something.
func productCommands(t *testing.T) (names []string) {
	isFlag := func(line string) bool { return strings.Contains(line, " -") }
	lines := slices.DeleteFunc(fileLines(t, "../tidy/testdata/commands.txt"), isFlag)
	for _, line := range lines {
		if !slices.ContainsFunc(lines, func(other string) bool { return strings.HasPrefix(other, line+" ") }) {
			names = append(names, strings.TrimPrefix(line, "understudy "))
		}
	}
	for _, route := range fileLines(t, "../tidy/testdata/routes.txt") {
		if !strings.HasSuffix(route, " GET") {
			names = append(names, route)
		}
	}
	return names
}

// harmlessCommands returns the names in harmlessFile, each of whose paragraphs must begin with a reason.
func harmlessCommands(t *testing.T) (names []string) {
	explained := false
	for _, line := range fileLines(t, harmlessFile) {
		switch {
		case line == "":
			explained = false
		case strings.HasPrefix(line, "# "):
			explained = true
		case !explained:
			t.Errorf("%s gives no reason for %q", harmlessFile, line)
		default:
			names = append(names, strings.Split(line, ", ")...)
		}
	}
	return names
}

func TestEveryCommandIsInTheOperatorsSearchOrHarmless(t *testing.T) {
	searched := slices.Sorted(maps.Keys(subcommands()))
	for _, c := range subcommands() {
		searched = append(searched, c.routes...)
	}
	all, harmless := productCommands(t), harmlessCommands(t)
	for _, name := range all {
		if slices.Contains(searched, name) == slices.Contains(harmless, name) {
			t.Errorf("%q must be either among the subcommands of TestAnyOperator, or in %s with a reason", name, harmlessFile)
		}
	}
	for _, name := range slices.Concat(searched, harmless) {
		if !slices.Contains(all, name) {
			t.Errorf("%q is no subcommand and no changing route: correct the name, or run make surface", name)
		}
	}
}
