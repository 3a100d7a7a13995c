package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestALeaderThatContradictsCommittedEntriesExcludesTheNode(t *testing.T) {
	decide(t, "%", "fault stopped replica", facts.Table{
		"App=term=6+end=5,7":                "replica",
		"App=term=6+end=6,7":                "fault=2 stopped replica",
		"App=term=6+end=6,7 reload":         "fault=2 stopped replica",
		"App=term=6+end=0,7":                "replica",
		"App=term=6+end=5,7+entries=2":      "fault=2 stopped replica",
		"App=term=6+end=5,8+entries=2":      "replica",
		"Heartbeat=term=6+end=6,7":          "replica",
		"App=term=4+end=4,7":                "replica",
		"truncated=8 App=term=6+end=5,6":    "replica",
		"truncated=8 App=term=6+end=6,6":    "fault=2 stopped replica",
		"recorded-fault=1":                  "fault=1 stopped replica",
		"recorded-fault=2 offline":          "fault=2 stopped replica",
		"recorded-fault=2 voters=1":         "fault=2 stopped replica",
		"recorded-fault=2 voters=1 offline": "replica",
		"system mark=lost tick=30":          "fault=5 replica",
	})
	decide(t, "% App=term=6+end=6,7", "fault replica", facts.Table{
		"voters=2,3 learners=1":                 "fault=2 replica",
		"voters=2,3 learners=1 mark=unsynced":   "",
		"voters=2,3 learners=1 confirmed-class": "",
		"mark=unsynced":                         "fault=2 replica",
	})
}

func TestAGroupStopsAtWhatItCannotApply(t *testing.T) {
	decide(t, "registered %", "stopped applied registered", facts.Table{
		"fails=Apply App=commit=10":                   "stopped applied=8",
		"fails=Install Snap=end=5,20":                 "(ok) stopped applied=8",
		"fails=ApplyConf leads add=4 acks":            "(ok) stopped applied=12",
		"fails=Vacate Bulletin=applied=12+voters=2,3": "stopped applied=8",
		"stopped App=commit=10":                       "stopped applied=8",
		"rebuilding App=commit=10":                    "applied=8 registered",
	})
}

func TestAStartCompletesOrRefusesAnIncompleteDirectory(t *testing.T) {
	decide(t, "%", "first end voters", facts.Table{
		"empty":                "first=2 end=1,1 voters=1,2,3",
		"empty joins":          "first=1 end=0,0 voters",
		"empty mark=lost":      "first=1 end=0,0 voters",
		"empty seeded":         "first=2 end=1,1 voters=1,2,3",
		"only-state":           "(group 1: the log ends at entry 0, the state at 8:...)",
		"only-state seeded":    "first=9 end=5,8 voters=1,2,3",
		"only-state applied=1": "first=2 end=1,1 voters=1,2,3",
		"applied=11":           "(group 1: the log ends at entry 10, the state at...)",
		"applied=11 seeded":    "(group 1: the log ends at entry 10, the state at...)",
		"vacated":              "first=9 end=5,8 voters",
	})
}

func TestAGroupThatIsAddedSharesItsNodesFaultOrAmnesia(t *testing.T) {
	decide(t, "%", "", facts.Table{
		"add-group=1":                       "(group 1 is already open)",
		"add-group=2":                       "(ok)",
		"recorded-fault=1 add-group=2":      "(stopped)",
		"system mark=lost tick add-group=2": "(amnesia)",
	})
}

func TestAPeerIsReachableForThreeElectionTimeouts(t *testing.T) {
	decide(t, "%", "", facts.Table{
		"reachable=1":                       "(true)",
		"reachable=2":                       "(false)",
		"Heartbeat wait=2999ms reachable=2": "(true)",
		"Heartbeat wait=3s reachable=2":     "(false)",
		"introduces=2 reachable=2":          "(false)",
	})
}
