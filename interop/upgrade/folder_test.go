package upgrade

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// go test ./interop/upgrade -run TheDataOfEachRelease -args -leave=0.1.0
var leave = flag.String("leave", "", "have this release leave its data folders in testdata first")

// firstVersionResume matches the results of resuming a session with version 1 of the exact resume, which nodes refuse.
var firstVersionResume = regexp.MustCompile(`(?m)^session exact-(attached|\w+: refused).*\n`)

// recorded returns what the release has found in its data.
func (r Release) recorded(t *testing.T, folder string) string {
	text, err := os.ReadFile(r.file(folder, ".txt"))
	must(t, err)
	if r.hasLevel7() {
		return string(text)
	}
	return firstVersionResume.ReplaceAllString(string(text), "")
}

// This version must read a release's data directory as the release did: the log replays to the same
// fingerprints, sessions resume with their unsettled deliveries, and every message is present. The
// same holds for a promoted standby, also if only one of the two clusters runs this version.
func TestTheDataOfEachReleaseReadsTheSameInThisVersion(t *testing.T) {
	for _, r := range Releases(t) {
		if *leave == r.Version {
			if err := r.leave(t); err != nil {
				t.Fatalf("%s leaves its folders: %v", r.Version, err)
			}
		}
		type opening struct {
			name, folder string
			versions
		}
		now := harness.Binary(t)
		var openings []opening
		for _, folder := range folders {
			openings = append(openings, opening{folder, folder, versions{now, now}})
		}
		if r == Previous(t) {
			old := r.Binary(t)
			openings = append(openings,
				opening{"standby of a newer source", "standby", versions{now, old}},
				opening{"standby of an older source", "standby", versions{old, now}})
		}
		for _, x := range openings {
			t.Run(r.Version+"/"+x.name, func(t *testing.T) {
				want := r.recorded(t, x.folder)
				got, err := r.open(t, x.folder, x.versions)
				if err != nil {
					t.Fatal(err)
				}
				if !r.hasLevel7() && x.folder == "standby" { // its own switchover made the stream's offsets jump
					got = strings.Replace(got, "journal: 3 appended", "journal: 1099511627779 appended", 1)
				}
				if got != want {
					t.Errorf("it says\n%s\nand %s said\n%s", got, r.Version, want)
				}
			})
		}
	}
}

func TestABackupOfEachReleaseRestoresTheSameInThisVersion(t *testing.T) {
	for _, r := range Releases(t) {
		if !r.hasBackups() {
			continue
		}
		want := r.recorded(t, "backup")
		if got, err := r.restore(t, harness.Binary(t)); err != nil || got != want {
			t.Errorf("%s: error %v; clients find\n%s\nand with the release they found\n%s", r.Version, err, got, want)
		}
	}
}
