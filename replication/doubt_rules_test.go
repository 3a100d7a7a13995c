package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestADoubtEndsAtTheEndOfTheBestLog(t *testing.T) {
	decide(t, "mark=doubtful % tick", "doubt floor stands", facts.Table{
		"LogEnd=2":                   "doubt",
		"LogEnd=3":                   "doubt",
		"LogEnd=2 LogEnd=3":          "stands=2",
		"LogEnd=2+end=5,11 LogEnd=3": "doubt floor=5,11",
		"LogEnd=2+leads":             "stands=2",
		"LogEnd=2+leads+term=4":      "doubt",
		"LogEnd=2+leads+truncated":   "(malformed) doubt",
		"LogEnd=2+leads+end=5,11 LogEnd=3+end=5,12":    "doubt floor=5,11",
		"LogEnd=2+leads+end=5,11 App=term=6+entries=1": "",
		"vacated":                               "",
		"LogEnd=2+end=5,11+voters=1,3 LogEnd=3": "doubt floor=5,11",
	})
	decide(t, "mark=doubtful learners=4 LogEnd=2 LogEnd=3 % tick", "doubt floor", facts.Table{
		"":                           "doubt",
		"LogEnd=4+end=5,11":          "",
		"LogEnd=4+end=5,11+voters=4": "doubt floor=5,11",
	})
}

func TestADoubtfulReplicaAsksAndDoesNotCampaign(t *testing.T) {
	decide(t, "mark=doubtful %", "LogEnd PreVote follows", facts.Table{
		"campaign":                "",
		"tick":                    "LogEnd=2 LogEnd=3",
		"tick=2":                  "",
		"Heartbeat=term=5":        "LogEnd=2",
		"App=term=6":              "follows=2",
		"tick > Heartbeat=term=6": "follows=2",
	})
	decide(t, "mark=doubtful %", "VoteResp floor", facts.Table{
		"Vote=term=6+end=5,20":                            "",
		"floor=5,12 Vote=term=6+end=5,11":                 "floor=5,12",
		"floor=5,12 Vote=term=6+end=5,12":                 "VoteResp=2 floor=5,12",
		"floor=5,12 Vote=term=7+end=6,11":                 "VoteResp=2 floor=5,12",
		"LogEnd=2+leads+end=5,12 LogEnd=3+leads+end=5,11": "floor=5,12",
		"LogEnd=3+end=5,14 LogEnd=2+leads+end=5,12 tick":  "floor=5,12",
	})
	decide(t, "campaign % > PreVoteResp=term=6", "Vote Reminder", facts.Table{
		"": "Vote=2 Vote=3 Reminder=2 Reminder=3",
	})
}

func TestAReplicaReportsWhatItMayHaveLost(t *testing.T) {
	decide(t, "% > LogEnd=asks", "says", facts.Table{
		"":                                "says=5,votes",
		"leads":                           "says=6,leads,votes",
		"mark=doubtful App=term=6":        "says=5,doubtful,votes",
		"mark=lost floor=5,12 App=term=6": "says=5,doubtful,votes,lost",
		"voters=2,3 learners=1":           "says=5",
		"vacated":                         "says=5",
		"stopped":                         "",
		"rebuilding":                      "",
	})
}

// Raft never sends an entry again that a follower has acknowledged in the same term.
func TestALeaderEndsATermInWhichAMemberHasLostEntries(t *testing.T) {
	decide(t, "leads %", "leader term transfer LogEnd", facts.Table{
		"LogEnd=2":                                  "leader term=6",
		"LogEnd=2+doubtful":                         "leader term=6 transfer=3",
		"LogEnd=2+doubtful+term=5":                  "leader term=6",
		"LogEnd=4+doubtful":                         "leader term=6",
		"wait=1s LogEnd=2+doubtful":                 "term=7",
		"LogEnd=2+doubtful LogEnd=3+doubtful":       "leader term=6 transfer=3",
		"LogEnd=2+doubtful+term=5 tick=9 give-way":  "leader term=6 transfer=3",
		"LogEnd=2+doubtful+term=5 tick=10 give-way": "leader term=6 transfer=2",
		"LogEnd=2 give-way":                         "leader term=6 transfer=2",
	})
}

func TestADoubtfulMajorityIsReportedAsALoss(t *testing.T) {
	decide(t, "%", "suspects loss error", facts.Table{
		"LogEnd=2 LogEnd=3":                                   "",
		"LogEnd=2+doubtful LogEnd=2+doubtful":                 "suspects=2",
		"LogEnd=2+doubtful LogEnd=3+doubtful":                 "suspects=2,3 loss error",
		"LogEnd=2+doubtful LogEnd=4+doubtful":                 "suspects=2",
		"LogEnd=2+lost":                                       "",
		"mark=unsynced LogEnd=2+lost":                         "suspects=2",
		"mark=doubtful LogEnd=2+lost":                         "suspects=1,2 loss error",
		"leads LogEnd=2+doubtful+term=5":                      "",
		"mark=doubtful LogEnd=2+doubtful > LogEnd=3+doubtful": "suspects=1,2,3 loss",
	})
}

func TestTheLeaderAfterALossEndsAllRegistrations(t *testing.T) {
	decide(t, "registered=2 LogEnd=2+doubtful %", "suspects PossibleLoss NodeDown", facts.Table{
		"leads":                   "PossibleLoss",
		"system leads":            "",
		"LogEnd=3+doubtful leads": "PossibleLoss NodeDown=2",
		"LogEnd=3+doubtful confirmed-class leads": "PossibleLoss",
		"App=commit=10":                                    "",
		"App=term=6+commit=10":                             "suspects=2",
		"LogEnd=3+doubtful App=commit=10":                  "suspects=2,3",
		"LogEnd=3+doubtful App=term=6+entries=1+commit=11": "",
		"mark=doubtful App=term=6+entries=1+commit=11":     "suspects=1,2",
		"LogEnd=3+doubtful App=term=6+entries=1+commit=11 App=term=7 LogEnd=2+doubtful App=end=6,11+entries=1+commit=12": "",
	})
}

func TestEntriesAreUnsyncedOnlyWhileTheDiskSaysSo(t *testing.T) {
	decide(t, "% tick", "mark unsynced", facts.Table{
		"":                                  "mark=synced",
		"memory-class":                      "mark=unsynced",
		"memory-class tick":                 "mark=unsynced unsynced",
		"confirmed-class tick":              "mark=unsynced unsynced",
		"memory-class tick tick disk-class": "mark=synced",
		"memory-class system":               "mark=synced",
		"confirmed-class system":            "mark=synced",
		"memory-class standby":              "mark=synced",
		"memory-class vacated":              "mark=synced",
		"memory-class tick tick forget":     "mark=lost",
		"mark=doubtful memory-class":        "mark=doubtful",
		"mark=doubtful LogEnd=leads tick":   "mark=doubtful",
		"mark=doubtful vacated":             "mark=synced",
		"mark=doubtful LogEnd=leads tick App=term=6+entries=1+commit=11": "mark=synced",
	})
}
