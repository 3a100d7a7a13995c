package tidy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheChangelogNamesTheCommitOfEveryRelease(t *testing.T) {
	changelog, err := os.ReadFile(filepath.Join(rootDir, "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	releases, err := os.ReadFile(filepath.Join(rootDir, "interop/upgrade/releases.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(releases)) {
		version, commit, _ := strings.Cut(strings.TrimSpace(line), " ")
		section := fmt.Sprintf("\n## %s\n\nCommit `%s`.\n", version, commit)
		if version != "#" && !strings.Contains(string(changelog), section) {
			t.Errorf("CHANGELOG.md has no section that begins with%s", section)
		}
	}
}
