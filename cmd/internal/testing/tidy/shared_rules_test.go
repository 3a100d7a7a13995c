package tidy

import (
	"regexp"
	"strings"
	"testing"
)

// A site's log has replayed entries from each time in which it was a standby.
func TestEveryReaderOfLogEntriesKnowsReplayedOnes(t *testing.T) {
	for _, f := range allSources(t) {
		if !f.test && strings.Contains(f.text, "entry.Read(") && !strings.Contains(f.text, "entry.IsReplay(") {
			t.Errorf("%s reads log entries, and fails on those that a standby has replayed: check entry.IsReplay", f.path)
		}
	}
}

var ownTransientCheck = regexp.MustCompile(`new\(net\.Error\)|syscall\.ECONNRESET`)

func TestOnlyOnePackageDecidesWhichErrorsAreTransient(t *testing.T) {
	for _, f := range allSources(t) {
		if check := ownTransientCheck.FindString(f.text); check != "" && !f.test && strings.HasPrefix(f.path, "cmd/") {
			t.Errorf("%s checks for %s: use internal/transient", f.path, check)
		}
	}
}
