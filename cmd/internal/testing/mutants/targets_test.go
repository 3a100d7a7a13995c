package mutants

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestTargetsAreChosenByPatternAndStaleLinesAreRefused(t *testing.T) {
	source := &fstest.MapFile{Data: []byte("package p\nfunc f() {}\nfunc (T) g() {}\n")}
	for list, want := range map[string]string{
		"a/...":                                   "a/b/y.go f g a/x.go f g",
		"# a comment: b\n\na/*.go":                "a/x.go f g",
		".../y*.go\na/b/...":                      "a/b/y.go f g",
		"a/x.go g":                                "a/x.go g",
		"a/...\nexempt a/b/...: why":              "a/b/y.go a/x.go f g",
		"a/x.go\nexempt a/x.go f: why":            "a/x.go g",
		"a/x.go\ntests a/x.go a/b":                "a/x.go f g a/b",
		"c/...":                                   "1: no file matches c/...",
		"a/x.go h":                                "1: a/x.go has no function h",
		"a/...\na/x.go f":                         "2: a/x.go is a target already",
		"a/x.go f\na/...":                         "2: a/x.go is a target already",
		"a/...\nexempt a/x.go: ":                  "2: an exemption needs a reason, after a colon",
		"a/...\nexempt a/z.go: why":               "2: no file matches a/z.go",
		"a/...\nexempt a/x.go h: why":             "2: a/x.go has no function h",
		"exempt a/x.go: why":                      "1: a/x.go needs no exemption",
		"a/*\nexempt a/*: why\nexempt a/* f: why": "3: a/x.go needs no exemption",
		"a/x.go\ntests a/x.go a":                  "2: a has no tests",
		"tests a/x.go a/b":                        "1: a/x.go is not a target",
	} {
		targets, err := readTargets(fstest.MapFS{
			TargetsFile: {Data: []byte(list)}, "a/x.go": source, "a/b/y.go": source, "a/b/y_test.go": source, "bin/y.go": source,
		})
		var words []string
		if err != nil {
			words = append(words, strings.TrimPrefix(err.Error(), TargetsFile+":"))
		}
		for _, file := range slices.Sorted(maps.Keys(targets)) {
			mutated := slices.DeleteFunc([]string{"f", "g"}, func(name string) bool { return !targets[file].Mutates(name) })
			words = slices.Concat(words, []string{file}, mutated, targets[file].Testers)
		}
		if got := strings.Join(words, " "); got != want {
			t.Errorf("%q gives %q, want %q", list, got, want)
		}
	}
}
