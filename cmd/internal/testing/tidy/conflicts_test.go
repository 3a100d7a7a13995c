package tidy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/surface"
)

var (
	conflictRow = regexp.MustCompile("(?m)^\\| `([a-z0-9/]+\\.[A-Z][\\w.]*)` \\|")
	typeName    = regexp.MustCompile(`(?:[\w/]+\.)?\b[A-Z]\w*`)
)

func TestEveryNameOfTheFirstReleaseExistsOrIsAListedConflict(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(rootDir, "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	var listed, changed []string
	for _, row := range conflictRow.FindAllStringSubmatch(string(page), -1) {
		listed = append(listed, row[1])
	}
	now := currentAPI(t)
	aliases := map[string]string{}
	for _, line := range resolved(now, nil) {
		if f := strings.Fields(line); len(f) == 3 && f[1] == "alias" {
			aliases[f[0]] = f[2]
		}
	}
	for _, line := range surface.Subtract(resolved(surface.Read(t, "api-0.1.0.txt"), aliases), resolved(now, aliases)) {
		name, _, _ := strings.Cut(line, " ")
		changed = append(changed, name)
		if !slices.ContainsFunc(now, func(l string) bool { return strings.HasPrefix(l, name+" ") }) {
			t.Errorf("%s of 0.1.0 is gone: restore it in compat.go", name)
		} else if !slices.Contains(listed, name) {
			t.Errorf("0.1.0 had %q, and CHANGELOG.md lists no conflict", line)
		}
	}
	if stale := surface.Subtract(listed, changed); len(stale) > 0 {
		t.Errorf("CHANGELOG.md lists %v, which have not changed", stale)
	}
}

// resolved qualifies the type names in each line and replaces aliases by their targets.
func resolved(lines []string, aliases map[string]string) (out []string) {
	for _, line := range lines {
		name, rest, _ := strings.Cut(line, " ")
		pkg, _, _ := strings.Cut(name, ".")
		out = append(out, name+" "+typeName.ReplaceAllStringFunc(rest, func(n string) string {
			if !strings.Contains(n, ".") {
				n = pkg + "." + n
			}
			if target, ok := aliases[n]; ok {
				return target
			}
			return n
		}))
	}
	return out
}
