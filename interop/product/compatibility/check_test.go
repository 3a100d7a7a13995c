//go:build interop

package compatibility

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

// check runs this version's "upgrade check", and returns its exit code and the rows that apply.
func (r *run) check() (code int, applying []string) {
	text, code := r.command(harness.Binary(r), "upgrade", "check", "--json")
	var report struct {
		Rows []struct {
			ID, Verdict string
			Objects     []string
		}
	}
	r.must(json.Unmarshal([]byte(text), &report))
	for _, row := range report.Rows {
		if row.Verdict == "applies" {
			applying = append(applying, fmt.Sprint(row.ID, row.Objects))
		}
	}
	return code, applying
}

func TestTheCheckFindsNoRowForANewClusterOfThePreviousRelease(t *testing.T) {
	r := start(t, previous(t).Binary(t))
	if code, applying := r.check(); code != 0 || applying != nil {
		t.Errorf("exit code %d, and %q", code, applying)
	}
	text, _ := r.command(harness.Binary(t), "upgrade", "check")
	for _, part := range []string{previous(t).Version + ". Rows that apply", "undecided: "} {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
	if _, code := r.command(harness.Binary(t), "upgrade", "check", "--user", "guest:wrong"); code != 1 {
		t.Errorf("a wrong password: exit code %d", code)
	}
}

func TestTheCheckNamesTheStepForAnOlderRelease(t *testing.T) {
	releases := upgrade.Releases(t)
	r := start(t, releases[len(releases)-2].Binary(t))
	if code, applying := r.check(); code != 3 || !slices.Equal(applying, []string{"older-release[]"}) {
		t.Errorf("exit code %d, and %q", code, applying)
	}
}
