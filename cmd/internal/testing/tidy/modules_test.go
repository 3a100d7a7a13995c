package tidy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
)

// dependency is a row of the table of dependencies in CONTRIBUTING.md: | `module` | reason |
var dependency = regexp.MustCompile("(?m)^\\| `([a-z0-9.-]+/[^`]+)` \\| (.+) \\|$")

func TestEveryDirectDependencyHasItsReasonInTheDocuments(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(rootDir, "CONTRIBUTING.md"))
	if err != nil {
		t.Fatal(err)
	}
	given := map[string]bool{}
	for _, row := range dependency.FindAllStringSubmatch(string(page), -1) {
		given[row[1]] = true
	}
	used := usedModules(t)
	for m := range used {
		if !given[m] {
			t.Errorf("%s is imported or a tool, but CONTRIBUTING.md gives no reason for it", m)
		}
	}
	for m := range given {
		if !used[m] {
			t.Errorf("CONTRIBUTING.md gives a reason for %s, which nothing imports", m)
		}
	}
}

// usedModules are the modules that our code imports or runs as tools.
func usedModules(t *testing.T) map[string]bool {
	t.Helper()
	var modules []string
	var tools []*modfile.Tool
	for _, name := range []string{"go.mod", "deploy/go.mod"} {
		text, err := os.ReadFile(filepath.Join(rootDir, name))
		if err != nil {
			t.Fatal(err)
		}
		mod, err := modfile.Parse(name, text, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range mod.Require {
			modules = append(modules, r.Mod.Path)
		}
		tools = append(tools, mod.Tool...)
	}
	slices.SortFunc(modules, func(a, b string) int { return len(b) - len(a) }) // an import belongs to the longest matching module path
	used := map[string]bool{}
	note := func(path string) {
		if i := slices.IndexFunc(modules, func(m string) bool { return within(path, m) }); i >= 0 {
			used[modules[i]] = true
		}
	}
	for _, tool := range tools {
		note(tool.Path)
	}
	for _, f := range allSources(t) {
		for _, imp := range f.ast.Imports {
			path, err := strconv.Unquote(imp.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			if first, _, _ := strings.Cut(path, "/"); strings.Contains(first, ".") {
				note(path)
			}
		}
	}
	return used
}
