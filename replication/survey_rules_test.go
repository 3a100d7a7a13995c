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
		"mark=doubtful":          "",
	})
}
