package core_test

import (
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// TestScripts runs testdata/*.txt. Each setup starts a case with a new state machine. The flag
// -rewrite updates the expected output; review the diff.
func TestScripts(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) { coretest.RunScript(t, path, nil) })
	}
}

// The scripts must print the same output with a restart, a leader change, or both before every
// entry. That interrupts TTLs, delayed retries, delivery counts, priorities, single active
// consumers and transactions. It also covers snapshots, which carry the same rows that a restart
// loads.
func TestScriptsPrintTheSameAcrossRestartsAndLeaderChanges(t *testing.T) {
	restart := func(d *coretest.Driver) { d.Restart() }
	leader := func(d *coretest.Driver) { d.Control(&entry.LeaderUp{Node: 1, Term: d.Index + 1}) }
	for name, interrupt := range map[string]func(*coretest.Driver){
		"restart": restart, "leader": leader, "both": func(d *coretest.Driver) {
			leader(d)
			restart(d)
		},
	} {
		scripts := []string{
			"acquired", "arguments", "basics", "bindings", "confirms", "consumers", "deadletters",
			"delays", "duplicates", "exchangetypes", "limits", "moves", "pieces",
			"priorities", "pulls", "queues", "quorumrules", "relaxed", "report_queues", "routing", "settle", "streams",
			"timeouts", "timeouts_release", "ttl", "tx",
		}
		if name == "restart" { // a leader change would restart the expiry of these scripts' queues and sessions
			scripts = append(scripts, "expiry", "policies", "adoption", "claims", "crossings", "dedup", "patience", "recover", "redelivery",
				"resumedrules", "servernames", "sessions", "takeover", "timeouts_resume", "txresume")
		}
		for _, script := range scripts {
			t.Run(name+"/"+script, func(t *testing.T) {
				coretest.RunScript(t, filepath.Join("testdata", script+".txt"), interrupt)
			})
		}
	}
}
