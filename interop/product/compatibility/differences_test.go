package compatibility

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const differencesFile = "testdata/differences.txt"

// The clusters of this version that are compared with the previous release.
const (
	stageNew         = "new"
	stageUnfinalized = "unfinalized"
	stageFinalized   = "finalized"
)

var stages = []string{stageNew, stageUnfinalized, stageFinalized}

// missing stands for a result that the release has, and this version lacks.
const missing = "missing"

// results has what the programs have observed, by the name of the observation.
type results map[string]string

// allowance is a line of differencesFile.
type allowance struct {
	line    int
	stages  []string
	pattern *regexp.Regexp // matches the text of a difference
}

// parseAllowances parses the text of differencesFile, whose header describes the format.
func parseAllowances(text string) (list []allowance, err error) {
	explained := false
	for i, line := range strings.Split(text, "\n") {
		if line == "" || line[0] == '#' {
			explained = line != ""
			continue
		}
		f := strings.SplitN(line, " | ", 2)
		if len(f) != 2 || !strings.Contains(f[1], " => ") || !explained {
			return nil, fmt.Errorf("line %d: want STAGES | NAME: BEFORE => AFTER, below a comment with the reason", i+1)
		}
		a := allowance{line: i + 1, stages: strings.Fields(f[0]), pattern: compile(f[1])}
		if f[0] == "all" {
			a.stages = stages
		}
		if slices.ContainsFunc(a.stages, func(s string) bool { return !slices.Contains(stages, s) }) {
			return nil, fmt.Errorf("line %d: the stages are %q", i+1, stages)
		}
		list = append(list, a)
	}
	return list, nil
}

var alternatives = regexp.MustCompile(`<[^<>]+>`)

// compile translates a pattern, in which * is any text and <a,b> is a or b.
func compile(pattern string) *regexp.Regexp {
	text := strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")
	text = alternatives.ReplaceAllStringFunc(text, strings.NewReplacer("<", "(", ",", "|", ">", ")").Replace)
	return regexp.MustCompile("^" + text + "$")
}

// differences returns a text for each result of a release that this version does not repeat.
func differences(release, now results) (found []string) {
	for _, name := range slices.Sorted(maps.Keys(release)) {
		got, ok := now[name]
		if !ok {
			got = missing
		}
		if got != release[name] {
			found = append(found, fmt.Sprintf("%s: %s => %s", name, release[name], got))
		}
	}
	return found
}

// reconcile returns the differences that no line allows in a stage, and the numbers of
// the lines that allow none of them.
func reconcile(list []allowance, stage string, found []string) (unlisted []string, obsolete []int) {
	unlisted = slices.Clone(found)
	for _, a := range list {
		if !slices.Contains(a.stages, stage) {
			continue
		}
		if !slices.ContainsFunc(found, a.pattern.MatchString) {
			obsolete = append(obsolete, a.line)
		}
		unlisted = slices.DeleteFunc(unlisted, a.pattern.MatchString)
	}
	return unlisted, obsolete
}

func allowances(t *testing.T) []allowance {
	t.Helper()
	text, err := os.ReadFile(differencesFile)
	if err != nil {
		t.Fatal(err)
	}
	list, err := parseAllowances(string(text))
	if err != nil {
		t.Fatalf("%s: %v", differencesFile, err)
	}
	return list
}

func TestEveryListedDifferenceHasAReason(t *testing.T) {
	allowances(t)
	for _, text := range []string{
		"all | a: b => c", "# why\n\nall | a: b => c", "# why\nold | a: b => c", "# why\nall | a",
	} {
		if _, err := parseAllowances(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestUnlistedAndObsoleteDifferencesAreFound(t *testing.T) {
	list, err := parseAllowances("# why\nall | <a,b> *: ok => 406\nnew | c: 1 => 2\nfinalized | gone: 1 => missing")
	if err != nil {
		t.Fatal(err)
	}
	release := results{"a x": "ok", "b y": "ok", "c": "1", "gone": "1"}
	found := differences(release, results{"a x": "406", "b y": "403", "c": "1", "added": "1"})
	unlisted, obsolete := reconcile(list, stageNew, found)
	if !slices.Equal(unlisted, []string{"b y: ok => 403", "gone: 1 => missing"}) || !slices.Equal(obsolete, []int{3}) {
		t.Errorf("unlisted %q, obsolete lines %d", unlisted, obsolete)
	}
}
