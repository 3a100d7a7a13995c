package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestEmptyNodesFoundAClusterOnlyIfNoneIsKnownToExist(t *testing.T) {
	decide(t, "system empty % > campaign PreVote=term=2+end=1,1", "delayed forbidden all-forgot PreVote PreVoteResp", facts.Table{
		"":                                  "delayed",
		"LogEnd=2+end=1,1":                  "delayed",
		"LogEnd=2+end=1,1 LogEnd=3+end=1,1": "PreVote=2 PreVote=3 PreVoteResp=2",
		"LogEnd=2+end=1,1 tick=2000":        "delayed",
		"LogEnd=2+end=2,2 tick=200":         "forbidden",
		"LogEnd=2+end=1,1+lost":             "forbidden",
		"founded tick":                      "forbidden",
		"refused=stranger tick":             "forbidden",
	})
	decide(t, "system empty %", "delayed forbidden LogEnd stands VoteResp", facts.Table{
		"voters=1":                          "",
		"tick":                              "delayed LogEnd=2 LogEnd=3",
		"connected=2":                       "delayed LogEnd=2 stands=1",
		"LogEnd=2+end=1,1 LogEnd=3+end=1,1": "stands=1",
		"LogEnd=2 Vote":                     "forbidden VoteResp=2",
		"LogEnd=2 App=end=1,1+entries=1+commit=2 tick > connected=2": "stands=2",
		"LogEnd=3+end=1,1": "delayed",
		"LogEnd=2+end=1,1 LogEnd=3+end=1,1 tick > tick": "LogEnd=2 LogEnd=3",
	})
}

func TestANodeWithoutALogVotesOnlyAboveAFloor(t *testing.T) {
	decide(t, "empty joins % Vote=term=6", "VoteResp", facts.Table{
		"":                     "",
		"mark=lost floor=5,10": "VoteResp=2",
	})
}
