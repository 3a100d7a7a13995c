package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestANodeServesOnlyWhileItsRegistrationIsCertain(t *testing.T) {
	decide(t, "Heartbeat registered > %", "registered Batch", facts.Table{
		"declared-down":                         "Batch=2",
		"other-process":                         "Batch=2",
		"standby":                               "",
		"standby promoted=8":                    "Batch=2",
		"leaderless=19 tick":                    "registered",
		"leaderless=20 tick":                    "",
		"connected=2":                           "registered",
		"disk-hangs=20 tick":                    "registered",
		"pause App=commit=9 disk-hangs=19 tick": "registered",
		"pause App=commit=9 disk-hangs=20 tick": "Batch=2",
		"pause App=commit=9 disk-full=20 tick":  "Batch=2",
		"disk-full=20 tick":                     "registered",
	})
	decide(t, "%", "Batch", facts.Table{
		"Heartbeat":                     "Batch=2",
		"Heartbeat > unanswered=8 tick": "",
		"Heartbeat > unanswered=9 tick": "Batch=2",
		"Heartbeat > connected=2":       "Batch=2",
		"Heartbeat > connected=3":       "",
		"empty Heartbeat":               "",
		"voters=2,3 use Heartbeat":      "",
		"read-only Heartbeat":           "Batch=2",
		"system read-only Heartbeat":    "",
	})
}

func TestALeaderDeclaresSilentAndFormerMembersDown(t *testing.T) {
	decide(t, "registered registered=3 leads % acks=2", "NodeDown", facts.Table{
		"wait=3s tick":                        "",
		"wait=4s tick":                        "NodeDown=3",
		"wait=4s acks tick":                   "",
		"wait=4s standby tick":                "",
		"remove=3 acks > tick":                "NodeDown=3",
		"wait=4s tick acks=2 > tick=11":       "",
		"wait=4s tick acks=2 > tick=12":       "NodeDown=3",
		"others-in-cluster registered=4 tick": "",
	})
}

func TestANewLeaderWaitsAWhileForTheClocksOfAMajority(t *testing.T) {
	decide(t, "clock-unknown leads % acks", "LeaderUp", facts.Table{
		"":        "",
		"offline": "LeaderUp",
		"wait=1m": "LeaderUp",
	})
}

func TestALeaderThatCannotWriteGivesWay(t *testing.T) {
	decide(t, "leads % tick", "transfer Control", facts.Table{
		"read-only control acks":           "transfer=2",
		"pause control acks disk-hangs=9":  "",
		"pause control acks disk-hangs=10": "transfer=2",
	})
}

func TestAStandbyProposesOnlyThePrimarysEntriesInOrder(t *testing.T) {
	decide(t, "registered % acks", "LeaderUp Publish Control Local Tick Replayed Replay", facts.Table{
		"leads > submit control deadline=0s replay=1": "(ok) Publish Control Local Tick",
		"leads > deadline=1s":                         "",
		"leads read-only > submit":                    "(node is read-only: full)",
		"standby leads submit control deadline=0s":    "(node cannot write to the Raft group: it has no...) Local",
		"standby leads replay=1 replay=3 replay=2":    "Replayed=1 Replayed=2",
		"standby leads replay=2":                      "",
		"standby elected replay=1":                    "",
		"standby leads read-only replay=1":            "",
		"standby leads promoted=11":                   "LeaderUp",
		"standby replay=1":                            "(no leader)",
		"standby Heartbeat replay=1":                  "Replay=2",
	})
	decide(t, "%", "standby", facts.Table{
		"empty":                   "",
		"empty as-standby":        "standby",
		"empty as-standby system": "standby",
		"empty system":            "",
		"as-standby":              "",
		"as-standby system":       "",
		"seeded":                  "standby",
		"seeded promoted=5":       "",
	})
}

func TestACommitIndexNeedsTheWordOfAMajority(t *testing.T) {
	decide(t, "%", "ReadIndex ReadIndexResp", facts.Table{
		"committed":                                         "",
		"Heartbeat committed":                               "ReadIndex=2",
		"Heartbeat committed > tick=2":                      "",
		"Heartbeat committed > tick=3":                      "ReadIndex=2",
		"leads committed alone-since":                       "(0 false)",
		"voters=1 committed alone-since":                    "(12) (12 true)",
		"voters=1 learners=2 offline committed alone-since": "(12) (0 false)",
		"voters=1 caught-up caught-up":                      "(false) (true)",
		"voters=1 pause control caught-up caught-up":        "(false) (false)",
		"Heartbeat committed > ReadIndexResp=entries=1":     "",
		"leads ReadIndex=entries=1+term=0":                  "ReadIndexResp=2",
		"elected ReadIndex=entries=1+term=0":                "",
		"learners=4 leads ReadIndex=4+entries=1+term=0":     "",
		"voters=1,2,3,4 leads ReadIndex=entries=1+term=0":   "",
		"outgoing=1,4,5 leads ReadIndex=entries=1+term=0":   "",
		"Heartbeat ReadIndex=3+entries=1+term=0":            "",
	})
}
