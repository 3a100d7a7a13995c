package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestAReminderOfALongerLogProvesAnOlderCopy(t *testing.T) {
	decide(t, "%", "amnesia all-forgot floor", facts.Table{
		"Reminder":                                            "",
		"Reminder=end=5,11":                                   "amnesia all-forgot",
		"Reminder=end=5,11+truncated":                         "(malformed)",
		"Reminder=took-part":                                  "",
		"empty Reminder=end=0,0":                              "",
		"empty Reminder=end=0,0+took-part":                    "amnesia all-forgot",
		"stopped Reminder=end=5,11":                           "",
		"rebuilding Reminder=end=5,11":                        "",
		"mark=lost floor=5,12 Reminder=end=5,11":              "amnesia floor=5,12",
		"mark=doubtful Reminder=end=5,11":                     "",
		"mark=doubtful Reminder=end=6,11":                     "amnesia all-forgot",
		"vacated Reminder":                                    "amnesia",
		"system empty joins Reminder":                         "amnesia all-forgot",
		"voters=1 Reminder=end=7,20":                          "",
		"voters=1 may-have-grown Reminder=end=7,20":           "amnesia all-forgot",
		"voters=1 may-have-grown removed=2 Reminder=end=7,20": "",
	})
}

func TestAHeartbeatCommitsOnlyWhatTheReplicaHasAcknowledged(t *testing.T) {
	decide(t, "%", "commit amnesia floor", facts.Table{
		"Heartbeat=commit=10":                             "commit=10",
		"Heartbeat=commit=11":                             "commit=8 amnesia",
		"Heartbeat=term=4+commit=11":                      "commit=8",
		"Heartbeat=term=6+commit=8":                       "commit=8",
		"Heartbeat=term=6+commit=9":                       "commit=8 amnesia",
		"Heartbeat=term=6 Heartbeat=commit=9":             "commit=8",
		"App Heartbeat=term=6 Heartbeat=commit=9":         "commit=8",
		"App=term=6+end=5,9 Heartbeat=commit=9":           "commit=9",
		"App=term=6+end=5,9 Heartbeat=commit=10":          "commit=8",
		"mark=lost floor=5,12 Heartbeat=term=6+commit=11": "commit=8 amnesia",
	})
}

func TestVotersRemindEachOtherBeforeTheyVote(t *testing.T) {
	decide(t, "%", "reminds Reminder voted", facts.Table{
		"Reminder > Vote=term=6":         "reminds=8 Reminder=2 voted=2",
		"cut Vote=term=6":                "",
		"campaign":                       "reminds=0 Reminder=2 Reminder=3",
		"tick=9":                         "",
		"tick=10":                        "reminds=0 Reminder=2 Reminder=3",
		"tick=10 > tick=20":              "",
		"registered=2 connected=2":       "reminds=0,took-part Reminder=2",
		"Reminder=applied=1 connected=2": "reminds=0 Reminder=2",
		"learners=4 connected=4":         "",
		"system learners=4 registered=4 Reminder=4 connected=4": "reminds=8 Reminder=4",
		"voters=2,3 learners=1 tick=10":                         "",
		"mark=lost connected=4":                                 "",
	})
}

func TestThePeersPositionsOutlastARestart(t *testing.T) {
	decide(t, "Reminder %", "reached", facts.Table{
		"Reminder=applied=7":                                       "reached=8",
		"node-tick=1 reload":                                       "reached=0",
		"node-tick=600 reload":                                     "reached=8",
		"hung-up=2 node-tick=1 reload":                             "reached=8",
		"read-only node-tick=600 reload":                           "reached=0",
		"node-tick=600 no-cluster-id reload":                       "reached=0",
		"Reminder=3":                                               "reached=8",
		"voters=1,3 learners=2":                                    "reached=0",
		"no-cluster-id Reminder=applied=9":                         "reached=9",
		"node-tick=600 leads remove=2 acks > node-tick=600 reload": "reached=0",
	})
}
