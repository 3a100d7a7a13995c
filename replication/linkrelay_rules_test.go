package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

// A standby that hears "purged" discards its data, and loads a new snapshot.
func TestEntriesCountAsPurgedOnlyIfAMajorityLacksThem(t *testing.T) {
	decide(t, "truncated=8 % link-read=6,5,6", "", facts.Table{
		"":                                    "(error)",
		"peer=3":                              "(entries 7 8)",
		"meanwhile peer=3":                    "(entries 7 8)",
		"peer=2+truncated=8":                  "(purged)",
		"peer=2+truncated=8 peer=3":           "(entries 7 8)",
		"mute-peer=2":                         "(error)",
		"peer=2+applied=5 peer=3+truncated=8": "(ahead)",
		"learners=4 peer=4+truncated=8":       "(error)",
		"voters=2,3 learners=1 peer=2+truncated=8": "(error)",
		"vacated":                                  "(error)",
		"vacated Bulletin peer=2":                  "(entries 7 8)",
		"vacated Bulletin peer=2+truncated=8":      "(error)",
		"vacated Bulletin mute-peer=2 mute-peer=3": "(error)",
		"peer=2+vacated":                           "(error)",
		"peer=2+damaged=7+voters=2":                "(error)",
	})
	decide(t, "%", "", facts.Table{
		"link-read=6,5,6":   "(entries 7 8)",
		"link-read=6,4,6":   "(mismatch)",
		"link-read=6,5,7":   "(mismatch)",
		"link-read=6,5,6,0": "(entries)",
		"link-read=8,5,8":   "(entries)",
		"link-read=9,5,9":   "(ahead)",
		"voters=1 may-have-grown promoted=8 link-read=6,5,6": "(purged)",
		"truncated=8 peer=2 link-read=6,5,7":                 "(mismatch)",
	})
}

func TestAnyNodeKnowsTheLogOfAGroup(t *testing.T) {
	decide(t, "%", "", facts.Table{
		"await-entry=7":              "(ok)",
		"await-entry=8":              "",
		"await-entry=8 App=commit=9": "(ok)",
		"vacated Bulletin peer=2 await-entry=8 wait=2s":             "",
		"vacated Bulletin peer=2+applied=9 await-entry=8":           "(ok)",
		"Heartbeat peer=2+applied=9 await-entry=8":                  "",
		"vacated Bulletin await-entry=8 peer=2+applied=9 wait=50ms": "(ok)",
		"before-promotion":                                          "(error)",
		"promoted=7 before-promotion":                               "(6 5 6)",
		"promoted=7 truncated=8 before-promotion":                   "(purged)",
		"promoted=7 truncated=8 peer=3+promoted=7 before-promotion": "(6 5 6)",
	})
}

func TestAnExportPinsTheLogOfTheNodeThatLendsIt(t *testing.T) {
	decide(t, "%", "pinned", facts.Table{
		"export download":                                        "(ok) (23 bytes) pinned",
		"export close":                                           "(ok) (ok)",
		"fails=Snapshot peer=2 export":                           "(error)",
		"fails=Apply App=commit=9 export":                        "(error)",
		"export free-MiB=8 wait=1s wait=1s download":             "(ok) (23 bytes) pinned",
		"export grown-MiB=2 wait=1s wait=1s download":            "(ok) (23 bytes) pinned",
		"export grown-MiB=2 free-MiB=8 wait=1s wait=1s download": "(ok) (0 bytes error) pinned",
	})
	decide(t, "vacated Bulletin %", "peer-pinned", facts.Table{
		"export":                                  "(error)",
		"peer=3 export download":                  "(ok) (23 bytes)",
		"peer=2 export download download":         "(ok) (23 bytes) (23 bytes) peer-pinned",
		"peer=2 export close":                     "(ok) (ok)",
		"peer=2 export wait=2m download":          "(ok) (23 bytes) peer-pinned",
		"peer=2 export cut wait=2m heal download": "(ok) (0 bytes error)",
		"peer=2 export cut download heal wait=1s": "(ok) (23 bytes) peer-pinned",
		"peer=2+fails=Snapshot export":            "(error)",
		"peer=2+fails=WriteTo export download":    "(ok) (0 bytes error) peer-pinned",
	})
}

func TestARetentionIsKnownWhereTheReplicasAre(t *testing.T) {
	decide(t, "peer=2 %", "peer-holds", facts.Table{
		"reserve=5":                                        "",
		"others-in-cluster reserve=5":                      "peer-holds",
		"others-in-cluster reserve=5 unhold":               "",
		"others-in-cluster unhold wait=59s reserve=5":      "",
		"others-in-cluster unhold wait=1m reserve=5":       "peer-holds",
		"hold=5 readers=1":                                 "(map[s:5])",
		"hold=5 readers=0":                                 "(map[])",
		"readers=2":                                        "(map[] there is no group 2)",
		"cut readers=1":                                    "(map[] too few replicas of group 1 respond)",
		"hold=5 wait=61m readers=1":                        "(map[])",
		"hold=5 wait=59m renew wait=2m readers=1":          "(map[s:5])",
		"renew reserve=5 wait=59m renew wait=2m readers=1": "(map[])",
		"hold=5 may-retire=1":                              "(ok)",
		"hold=5 peer=3+truncated=6 may-retire=1":           "(waiting for s, which is at entry 5, to reach...)",
		"may-retire=2":                                     "(there is no group 2)",
	})
}
