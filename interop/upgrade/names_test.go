package upgrade

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var flagName = regexp.MustCompile(`--[\w-]+`)

// documentedName returns the words by which the manual knows a line of a record of names.
func documentedName(record, line string) string {
	words := strings.Fields(line)
	switch record {
	case "commands.txt": // a flag without its type, or a command
		return cmp.Or(flagName.FindString(line), strings.TrimSpace(line))
	case "json.txt":
		return words[0][strings.LastIndex(words[0], ".")+1:]
	}
	return words[0]
}

// Other tests keep the records in tidy/testdata equal to the code. This one finds a released name that has left both.
func TestTheChangelogListsEveryNameThatThePreviousReleaseHadAndThisVersionLacks(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	must(t, err)
	previous := Previous(t)
	unreleased, _, _ := strings.Cut(string(changelog), "\n## "+previous.Version)
	records := previous.files(t, `/tidy/testdata/(commands|json|routes|settings|(sidecar-)?metrics|(supplied)?labels)\.txt$`)
	if len(records) == 0 {
		t.Fatalf("the archive of %s has no records of names: see interop/README.md, Upgrades", previous.Version)
	}
	for path, text := range records {
		now, err := os.ReadFile("../../" + path)
		must(t, err)
		recorded := map[string]bool{}
		for line := range strings.Lines(string(now)) {
			recorded[line] = true
		}
		command := "" // the last command that is gone, whose flags and subcommands follow it
		for line := range strings.Lines(text) {
			if recorded[line] || (command != "" && strings.HasPrefix(line, command+" ")) {
				continue
			}
			name := documentedName(filepath.Base(path), line)
			if strings.HasPrefix(name, "understudy ") {
				command = name
			}
			if !strings.Contains(unreleased, "`"+name+"`") {
				t.Errorf("%s lacks %q: restore it, or list `%s` in the changelog with its replacement", path, strings.TrimSpace(line), name)
			}
		}
	}
}
