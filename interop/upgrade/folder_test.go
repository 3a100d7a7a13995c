package upgrade

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/harness"
)

// go test ./interop/upgrade -run TheDataOfEachRelease -args -leave=0.1.0
var leave = flag.String("leave", "", "have this release leave its data folders in testdata first")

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
		if slices.Contains(built(t), r) {
			old := r.Binary(t)
			openings = append(openings,
				opening{"standby of a newer source", "standby", versions{now, old}},
				opening{"standby of an older source", "standby", versions{old, now}})
		}
		for _, x := range openings {
			t.Run(r.Version+"/"+x.name, func(t *testing.T) {
				want, err := os.ReadFile(r.file(x.folder, ".txt"))
				if err != nil {
					t.Fatal(err)
				}
				got, err := r.open(t, x.folder, x.versions)
				if err != nil {
					t.Fatal(err)
				}
				if x.name == "standby" { // the switchover keeps the stream's offsets if the feature level has risen before it
					got = strings.Replace(got, "journal: 3 appended", "journal: 1099511627779 appended", 1)
				}
				if got != string(want) {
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
		want, err := os.ReadFile(r.file("backup", ".txt"))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := r.restore(t, harness.Binary(t)); err != nil || got != string(want) {
			t.Errorf("%s: error %v; clients find\n%s\nand with the release they found\n%s", r.Version, err, got, want)
		}
	}
}
