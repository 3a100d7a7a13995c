package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var testName = regexp.MustCompile(`(?m)^func ((Test|Example|Fuzz)\w*)`)

// The long targets run rarely, so this test reports a renamed test, flag or fault at once.
func TestTheTableNamesTestsAndFlagsThatExist(t *testing.T) {
	t.Chdir("../../../..")
	for _, target := range []string{"failover", "interop", "long", "race", "fuzz", "soak"} {
		suites, err := suitesOf(target, options{})
		must(t, err)
		seen := map[string]bool{}
		for _, s := range suites {
			if seen[s.name] {
				t.Errorf("%s has two suites named %s", target, s.name)
			}
			seen[s.name] = true
			for _, test := range s.tests {
				checkAgainstSource(t, test)
			}
		}
	}
}

func checkAgainstSource(t *testing.T, test goTest) {
	files, err := filepath.Glob(test.dir + "/*.go")
	must(t, err)
	var source string
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		source += string(text)
	}
	_, patterns, _ := strings.Cut(test.flags, "-run=")
	var names []string
	for _, match := range testName.FindAllStringSubmatch(source, -1) {
		names = append(names, match[1])
	}
	for pattern := range strings.SplitSeq(patterns, "|") {
		if !slices.ContainsFunc(names, regexp.MustCompile(pattern).MatchString) {
			t.Errorf("%s has no test that matches %q", test.dir, pattern)
		}
	}
	for _, arg := range test.args {
		name, value, _ := strings.Cut(arg[1:], "=")
		walk, ofWalk := strings.CutSuffix(name, "-operations")
		declared := ofWalk && strings.Contains(source, `NewWalks("`+walk+`"`)
		if !declared && !regexp.MustCompile(`flag\.\w+\("`+name+`"`).MatchString(source) {
			t.Errorf("%s has no flag -%s", test.dir, name)
		}
		if name == "only" && !strings.Contains(source, `"`+value+`"`) {
			t.Errorf("%s has no fault %s", test.dir, value)
		}
	}
}

func TestSuitesAreChosenByNameOrGroup(t *testing.T) {
	all := []suite{{name: "a"}, {name: "b", group: "g"}, {name: "c", group: "g", onRequest: true}}
	for only, want := range map[string]string{"": "ab", "g": "bc", "c,a": "ac", "b g": "bc", "a,unknown": ""} {
		chosen, err := choose(all, only)
		got := ""
		for _, s := range chosen {
			got += s.name
		}
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%q chooses %q, %v; want %q", only, got, err, want)
		}
	}
}
