package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

// The replica may have voted or acknowledged in term 5 already. A second vote could elect a second leader.
func TestAReplicaWithAmnesiaTakesNoPartInItsOldTerms(t *testing.T) {
	decide(t, "mark=lost floor=5,12 > %", "VoteResp PreVoteResp AppResp HeartbeatResp follows candidate", facts.Table{
		"Vote=term=5+end=5,12":    "",
		"Vote=term=6+end=5,12":    "VoteResp=2",
		"Vote=term=6+end=5,11":    "",
		"PreVote=term=6+end=5,12": "PreVoteResp=2",
		"PreVote=term=6+end=5,11": "",
		"App=term=5":              "",
		"App=term=6":              "AppResp=2 follows=2",
		"Heartbeat=term=5":        "",
		"Heartbeat=term=6":        "HeartbeatResp=2 follows=2",
		"Snap=term=5+end=5,20":    "(ok)",
		"Snap=term=6+end=5,20":    "(ok) AppResp=2 follows=2",
		"TimeoutNow=term=6":       "",
	})
	decide(t, "mark=lost > %", "VoteResp PreVoteResp AppResp PreVote term", facts.Table{
		"Vote=term=9+end=9,99":            "term=5",
		"PreVote=term=9+end=9,99":         "term=5",
		"App=term=9":                      "term=5",
		"campaign":                        "term=5",
		"ReadIndexResp=term=9":            "term=5",
		"vacated ReadIndexResp=term=9":    "term=5",
		"floor=5,12 ReadIndexResp=term=9": "term=9",
	})
}

func TestAnEmptiedReplicaTakesASnapshotButNoEntries(t *testing.T) {
	decide(t, "empty % App=term=6+end=1,1+entries=1", "AppResp end", facts.Table{
		"":                  "AppResp=2 end=6,2",
		"forget floor=5,12": "AppResp=2,no end=1,1",
	})
}

func TestAFloorNeedsTheTestimonyOfEveryNodeThatMayHaveReliedOnTheReplica(t *testing.T) {
	decide(t, "mark=lost % tick", "floor after-term waits", facts.Table{
		"":                        "waits=the nodes [2 3] have not answered",
		"Testimony=2+leads":       "waits=the nodes [3] have not answered",
		"Testimony=2 Testimony=3": "floor=5,10 after-term=5",
		"Testimony=2+end=5,12 Testimony=3+term=7":        "floor=5,12 after-term=7",
		"Testimony=2 Testimony=3+replaying":              "waits=the nodes [3] have not answered",
		"Testimony=2+leads Testimony=3+replaying":        "floor=5,10 after-term=5",
		"Testimony=2+lost Testimony=3":                   "waits=the nodes [1 2] have all lost their data, and are a majority",
		"Testimony=2+end=1,1 Testimony=3":                "waits=the nodes [1 2] have all lost their data, and are a majority",
		"unused Testimony=2+end=1,1 Testimony=3+end=1,1": "floor=5,10 after-term=5",
		"Testimony=2+truncated":                          "(malformed) waits=the nodes [2 3] have not answered",
		"Testimony=2+applied=9+voters=1,2,4 Testimony=3": "waits=the nodes [4] have not answered",
		"Testimony=2+applied=8+voters=1,2,4 Testimony=3": "floor=5,10 after-term=5",
		"Testimony=2+applied=9+voters= Testimony=3":      "floor=5,10 after-term=5",
		"Testimony=2+end=5,12+voters= Testimony=3":       "floor=5,10 after-term=5",
		"empty":                            "waits=no node with a replica has answered",
		"empty Testimony=2+lost+applied=1": "waits=no node with a replica has answered",
		"empty Testimony=2+lost+applied=2": "waits=the nodes [1 2] have all lost their data, and are a majority",
	})
	decide(t, "empty mark=lost % tick", "floor waits", facts.Table{
		"Testimony=2+applied=1+end=1,1 Testimony=3+applied=1+end=1,1": "floor=1,1",
		"unused Testimony=2+end=0,0 Testimony=3+end=0,0":              "waits=no voter has a replica",
	})
	decide(t, "mark=lost learners=4 Testimony=2 Testimony=3 % tick", "floor after-term waits", facts.Table{
		"":                                            "waits=the nodes [4] have not answered",
		"Testimony=2+leads":                           "floor=5,10 after-term=5",
		"Testimony=4+end=5,12+term=7":                 "floor=5,10 after-term=7",
		"Testimony=4+end=5,12+voters=1,4":             "floor=5,12 after-term=5",
		"Testimony=4+end=1,1+replaying":               "waits=the nodes [4] have not answered",
		"Testimony=2+leads Testimony=4+term=7":        "floor=5,10 after-term=5",
		"Testimony=4 Testimony=5+term=7":              "floor=5,10 after-term=5",
		"Testimony=4 Testimony=3+end=5,12+voters=1,2": "floor=5,12 after-term=5",
	})
	decide(t, "mark=lost voters=2,3,4 learners=1 % tick", "floor waits", facts.Table{
		"Testimony=2+leads":                  "waits=the nodes [3 4] have not answered",
		"Testimony=2+leads Testimony=3":      "floor=5,10",
		"Testimony=2 Testimony=3":            "waits=the nodes [4] have not answered",
		"Testimony=2+leads Testimony=3+lost": "waits=the nodes [4] have not answered",
	})
}

func TestALeadersLogIsTheFloorUnlessALaterLeaderMayExist(t *testing.T) {
	decide(t, "mark=lost Testimony=2+leads+term=6+end=6,12 % tick", "floor after-term", facts.Table{
		"Testimony=3+term=6+end=6,14":                        "floor=6,12 after-term=6",
		"Testimony=3+term=7+end=6,14":                        "floor=6,14 after-term=7",
		"Testimony=3+leads+term=7+end=7,11":                  "floor=7,11 after-term=7",
		"Testimony=3+leads+term=5+end=5,20":                  "floor=6,12 after-term=6",
		"Testimony=3+term=6+end=6,14 Testimony=4+end=7,1":    "floor=6,14 after-term=6",
		"Testimony=3+term=6+end=6,14 Testimony=4+term=7":     "floor=6,12 after-term=6",
		"Testimony=3 tick Testimony=2+leads+term=7+end=7,14": "floor=6,12 after-term=6",
		"Testimony=3 tick Testimony=2+term=6+end=6,11":       "floor=6,11 after-term=6",
	})
	decide(t, "mark=lost % tick", "floor after-term", facts.Table{
		"Testimony=2+leads+term=7+end=7,12 Testimony=3+leads+term=6+end=7,14":    "floor=7,12 after-term=7",
		"learners=4 Testimony=2 Testimony=3 Testimony=4+applied=9+end=5,12":      "floor=5,10 after-term=5",
		"voters=1,2,3,4,5 Testimony=2+leads Testimony=3 Testimony=4":             "",
		"voters=1,2,3,4,5 Testimony=2+leads Testimony=3 Testimony=4 Testimony=5": "floor=5,10 after-term=5",
	})
}

func TestAmnesiaEndsAtTheFloorInALaterTerm(t *testing.T) {
	decide(t, "mark=lost %", "amnesia term stands", facts.Table{
		"floor=5,10 tick=19":                   "amnesia term=5",
		"floor=5,10 tick=20":                   "term=6 stands=21",
		"floor=5,11 tick=20":                   "amnesia term=5",
		"floor=5,11 App=term=6 tick":           "amnesia term=6",
		"floor=5,11 App=term=6+entries=1 tick": "term=6",
		"floor=5,10 App=term=7 tick=20":        "term=7",
	})
	decide(t, "mark=lost floor=5,12 % tick", "amnesia", facts.Table{
		"vacated Testimony=2+leads+voters=2,3,4": "",
		"vacated Testimony=2+leads":              "amnesia",
		"vacated Testimony=2+voters=2,3,4":       "amnesia",
		"Testimony=2+leads+voters=2,3,4":         "amnesia",
	})
}

func TestAmnesiaIsOnDiskBeforeTheRecoveryBegins(t *testing.T) {
	decide(t, "%", "amnesia doubt mark floor leader follows term", facts.Table{
		"forget Testimony=2 Testimony=3 tick":      "amnesia mark=lost term=5",
		"forget Testimony=2 Testimony=3 tick tick": "amnesia mark=lost floor=5,10 term=5",
		"mark=doubtful forget":                     "amnesia mark=doubtful term=5",
		"mark=lost floor=5,12 forget":              "amnesia mark=lost floor=5,12 term=5",
		"stopped forget":                           "mark=synced term=5",
		"leads forget":                             "amnesia mark=synced term=7",
		"Heartbeat forget":                         "amnesia mark=synced term=5",
		"voters=1 forget":                          "amnesia mark=synced leader follows=1 term=6",
	})
}

func TestAReplicaWithAmnesiaAsksEveryNodeThatItKnows(t *testing.T) {
	decide(t, "voters=1,2 mark=lost %", "AskTestimony connects obstacle", facts.Table{
		"> tick":               "AskTestimony=2",
		"> tick=2":             "",
		"Vote=4 > tick":        "AskTestimony=2 AskTestimony=4",
		"Reminder=4 > tick":    "AskTestimony=2 AskTestimony=4",
		"Testimony=2 > tick=2": "AskTestimony=2",
		"> tick=29":            "",
		"> tick=30":            "obstacle",
		"floor=5,12 > tick=30": "",
		"Testimony=2+applied=9+voters=2,4 > tick":               "AskTestimony=2 AskTestimony=4",
		"system Testimony=2+applied=9+voters=2,4 Vote=5 > tick": "AskTestimony=2 AskTestimony=4 AskTestimony=5 connects=4",
	})
}

func TestATestimonyDescribesOnlyASettledReplica(t *testing.T) {
	decide(t, "% > AskTestimony", "says", facts.Table{
		"tick=9":                      "",
		"tick=10":                     "says=5",
		"tick=10 stopped":             "",
		"tick=10 rebuilding":          "",
		"tick=10 elected":             "says=6",
		"tick=10 leads":               "says=6,leads",
		"mark=lost tick=10":           "says=5,lost",
		"mark=lost unused tick=10":    "says=5",
		"tick=10 pause App=commit=10": "says=5,replaying",
		"Testimony=2":                 "",
	})
}

func TestAGroupThatIsOpenedSoonAfterAnAmnesiaInheritsIt(t *testing.T) {
	decide(t, "mark=lost tick % inherits", "had-amnesia", facts.Table{
		"system empty wait=19s": "(true) had-amnesia",
		"system empty wait=20s": "(false) had-amnesia",
		"system":                "(false) had-amnesia",
		"empty":                 "(false)",
	})
}

func TestAnOnlyVoterWithAmnesiaContinuesOnlyIfNoOtherVoterCanExist(t *testing.T) {
	decide(t, "voters=1 mark=lost % tick", "amnesia leader reverted waits", facts.Table{
		"":                                   "leader reverted",
		"unused":                             "leader",
		"learners=2 Testimony=2":             "amnesia waits=the nodes [1] have all lost their data, and are a majority",
		"learners=2 offline":                 "leader reverted",
		"learners=2 unused":                  "",
		"others-in-cluster":                  "amnesia waits=the nodes [1] have all lost their data, and are a majority",
		"may-have-grown":                     "amnesia waits=the nodes [1] have all lost their data, and are a majority",
		"Testimony=2+applied=9+voters=1,2,3": "amnesia waits=the nodes [3] have not answered",
		"Testimony=2+applied=9+voters=2+leads+end=5,12": "amnesia",
	})
	decide(t, "system voters=1 learners=2 mark=lost % tick=20 tick", "amnesia leader reverted waits", facts.Table{
		"":                      "amnesia waits=the nodes [2] have not answered",
		"Testimony=2+replaying": "amnesia waits=the nodes [2] have not answered",
		"Testimony=2":           "leader reverted",
		"removed=2":             "leader reverted",
	})
	decide(t, "voters=1 % forget tick tick", "amnesia leader reverted", facts.Table{
		"":                          "leader reverted",
		"system learners=2 hello=2": "(ok) leader reverted",
	})
}
