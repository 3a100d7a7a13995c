package tidy

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// areas are the directories of cmd/internal. An area may import only the areas that its row lists,
// and those must be in earlier rows, so the areas have no cycle. Test files are exempt.
var areas = []struct{ name, imports string }{
	{"text", ""},
	{"api", "text"},
	{"host", "api"},
	{"access", "text api host"},
	{"bridge", "text api"},
	{"cluster", "text api host"},
	{"monitor", "text api host access bridge cluster"},
	{"config", "text api host access bridge cluster monitor"},
	{"site", "text api host access cluster monitor config"},
	{"admin", "text api host access bridge cluster monitor config"},
	{"node", "text api host access bridge cluster monitor config site admin"},
	{"tools", "text api host access bridge cluster monitor config site admin node"},
	{"testing", "api host config node"},
}

// areaOf returns the area of a directory, or "" if the directory is outside cmd/internal.
func areaOf(dir string) string {
	rest, inside := strings.CutPrefix(dir, "cmd/internal/")
	if !inside {
		return ""
	}
	area, _, _ := strings.Cut(rest, "/")
	return area
}

func TestAreasImportOnlyEarlierAreas(t *testing.T) {
	allowed := map[string][]string{}
	for _, area := range areas {
		for imported := range strings.FieldsSeq(area.imports) {
			if allowed[imported] == nil {
				t.Errorf("%s lists %s, which is not in an earlier row", area.name, imported)
			}
		}
		allowed[area.name] = append(strings.Fields(area.imports), area.name)
	}
	for _, f := range allSources(t) {
		area := areaOf(f.dir)
		if area == "" || f.test {
			continue
		}
		if allowed[area] == nil {
			t.Errorf("%s is in no area: move it below one of those in docs/architecture.md", f.path)
		}
		for _, imp := range f.ast.Imports {
			path, _ := strconv.Unquote(imp.Path.Value)
			other := areaOf(strings.TrimPrefix(path, modulePath+"/"))
			if other != "" && !slices.Contains(allowed[area], other) {
				t.Errorf("%s: the area %s may not import %s", where(imp), area, path)
			}
		}
	}
}
