package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

// The disk may have erased this replica's last write, which only the longer log then has.
func TestAStartingReplicaSupportsNoCandidateWhileItReachesALongerLog(t *testing.T) {
	decide(t, "surveying % > Vote=term=6", "survey VoteResp", facts.Table{
		"":                                      "survey",
		"LogEnd=2":                              "survey",
		"LogEnd=2 LogEnd=3":                     "survey VoteResp=2",
		"LogEnd=2 LogEnd=3+end=5,11":            "survey",
		"LogEnd=2 LogEnd=3+end=5,11 wait=999ms": "survey",
		"LogEnd=2 LogEnd=3+end=5,11 wait=1s":    "survey VoteResp=2",
		"tick=9":                                "survey",
		"tick=10":                               "VoteResp=2",
		"LogEnd=3+end=5,11 tick=49":             "survey",
		"LogEnd=3+end=5,11 tick=50":             "VoteResp=2",
	})
	decide(t, "surveying %", "survey LogEnd PreVote stands", facts.Table{
		"campaign":               "survey",
		"LogEnd=2 tick":          "survey LogEnd=3",
		"LogEnd=2 LogEnd=3 tick": "stands=2",
		"Heartbeat tick=10":      "",
		"empty":                  "",
		"voters=1":               "",
		"voters=2,3 learners=1":  "",
	})
}

// The directory may be an older copy, which lacks a vote in a term that another voter has reached.
func TestAStartingReplicaTakesNoPartInTheTermsThatItMayHaveForgotten(t *testing.T) {
	decide(t, "surveying LogEnd=2 LogEnd=3+term=7 %", "VoteResp PreVoteResp AppResp", facts.Table{
		"> Vote=term=7":                  "",
		"tick > Vote=term=7":             "",
		"> PreVote=term=7":               "PreVoteResp=2",
		"> Vote=term=8":                  "VoteResp=2",
		"LogEnd=3+term=8 > Vote=term=8":  "VoteResp=2",
		"> App=term=6+entries=1":         "",
		"> App=term=7+entries=1":         "AppResp=2",
		"tick=60 > App=term=6+entries=1": "",
	})
	decide(t, "surveying %", "AppResp HeartbeatResp", facts.Table{
		"LogEnd=2 > App=entries=1":         "",
		"LogEnd=2 > Heartbeat":             "HeartbeatResp=2",
		"LogEnd=2 tick=10 > App=entries=1": "AppResp=2",
	})
	decide(t, "surveying LogEnd=2 LogEnd=3+term=% tick campaign PreVoteResp=term=6", "Vote", facts.Table{
		"5": "Vote=2 Vote=3",
		"6": "",
	})
	decide(t, "surveying mark=doubtful LogEnd=2+term=7 LogEnd=3 tick %", "VoteResp", facts.Table{
		"> Vote=term=7": "",
		"> Vote=term=8": "VoteResp=2",
	})
}
