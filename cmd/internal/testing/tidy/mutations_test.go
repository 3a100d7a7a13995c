package tidy

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants"
)

// safetyDirs lists the directories in which a wrong condition can lose a message, or let two sites serve.
var safetyDirs = []string{"amqp/sidecar", "replication", "link", "cmd/internal/cluster/scrub", "cmd/internal/site/failover/driver"}

func TestAllSafetyCodeIsMutatedOrExemptWithAReason(t *testing.T) {
	targets, err := mutants.ReadTargets(rootDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range allSources(t) {
		inSafetyDir := slices.ContainsFunc(safetyDirs, func(dir string) bool { return within(f.path, dir) })
		if f.test || (!inSafetyDir && !strings.HasPrefix(path.Base(f.path), "exact")) {
			continue
		}
		if target := targets[f.path]; target == nil || !target.Whole() {
			t.Errorf("%s is safety code: make all of it a target in %s, and exempt what is not about safety", f.path, mutants.TargetsFile)
		}
	}
}
