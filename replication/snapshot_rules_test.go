package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestOnlyTheAnnouncedSnapshotOfACurrentLeaderIsInstalled(t *testing.T) {
	decide(t, "registered %", "applied receiving registered", facts.Table{
		"Snap=end=5,20":                              "(ok) applied=20",
		"Snap=end=5,20+term=4":                       "(refused) applied=8 registered",
		"Snap=end=5,20+other-index":                  "(refused) applied=8 registered",
		"Snap=end=5,20+other-term":                   "(refused) applied=8 registered",
		"Snap=end=5,20+3":                            "(refused) applied=8 registered",
		"Snap=end=5,20+to=3":                         "(refused) applied=8 registered",
		"Snap=end=5,20+type=3":                       "(refused) applied=8 registered",
		"Snap=end=5,7":                               "(ok) applied=8 registered",
		"fails=Stage Snap=end=5,20":                  "(refused) applied=8 registered",
		"receiving Snap=end=5,20":                    "(refused) applied=8 receiving registered",
		"stopped Snap=end=5,20":                      "(ok) applied=8",
		"pause Snap=end=5,20":                        "(ok) applied=8 receiving registered",
		"vacated Snap=end=5,8":                       "(ok) applied=8",
		"vacated Snap=end=5,9":                       "(ok) applied=9",
		"voters=2,3 learners=1 Snap=end=5,20":        "(ok) applied=20 registered",
		"voters=2,3 learners=1 system Snap=end=5,20": "(ok) applied=20",
	})
}

func TestASnapshotPinsTheLogUntilItIsSentOrGivenUp(t *testing.T) {
	decide(t, "registered truncated=8 leads=3 %", "Snap pinned retains", facts.Table{
		"AppResp=no":                                                  "pinned",
		"AppResp=no HeartbeatResp":                                    "Snap=2 retains",
		"AppResp=no tick=100":                                         "pinned",
		"AppResp=no tick=101":                                         "",
		"AppResp=no Heartbeat=term=7":                                 "",
		"pause AppResp=no Heartbeat=term=7 resume":                    "",
		"fails=Snapshot AppResp=no":                                   "",
		"AppResp=no HeartbeatResp acks tick":                          "Snap=2",
		"AppResp=no add=4 > acks=3 > HeartbeatResp":                   "retains",
		"fails=WriteTo AppResp=no HeartbeatResp":                      "",
		"fails=Stream AppResp=no HeartbeatResp tick=9 HeartbeatResp":  "",
		"fails=Stream AppResp=no HeartbeatResp tick=10 HeartbeatResp": "pinned",
	})
	decide(t, "registered truncated=8 leads=3 AppResp=no %", "Snap pinned Other", facts.Table{
		"add=4 acks=3":            "(ok) Snap=2 Other=3",
		"HeartbeatResp > tick=9":  "",
		"HeartbeatResp > tick=10": "Other=3",
	})
	decide(t, "registered truncated=8 leads=3 pause AppResp=no %", "#snapshot Snap", facts.Table{
		"HeartbeatResp resume": "#snapshot=1",
		"resume HeartbeatResp": "#snapshot=1 Snap=2",
	})
	decide(t, "vacated %", "applied term", facts.Table{
		"Snap=end=5,8+term=6": "(ok) applied=8 term=5",
		"Snap=end=5,9+term=6": "(ok) applied=9 term=6",
	})
}

func TestASnapshotWaitsForRoom(t *testing.T) {
	decide(t, "free-MiB=10 %", "applied no-room AppResp", facts.Table{
		"Snap=end=5,20+MiB=6":                          "(ok) applied=20 AppResp=2",
		"Snap=end=5,20+MiB=7":                          "(refused) applied=8 no-room",
		"Snap=end=5,20+MiB=7 wait=10m":                 "(refused) applied=8 no-room",
		"Snap=end=5,20+MiB=7 wait=11m":                 "(refused) applied=8",
		"Snap=MiB=7 App=commit=10":                     "(refused) applied=10 AppResp=2",
		"free-MiB=0 Snap=end=5,20 wait=20s":            "(refused) applied=8 no-room",
		"free-MiB=0 Snap=end=5,20 free-MiB=10 wait=1s": "(ok) applied=20 AppResp=2",
	})
	decide(t, "free-MiB=5 Snap=end=5,20+MiB=7 > %", "AppResp", facts.Table{
		"App=entries=1":             "",
		"App":                       "AppResp=2",
		"wait=30s App=entries=1":    "AppResp=2",
		"system App=entries=1":      "AppResp=2",
		"free-MiB=10 App=entries=1": "AppResp=2",
	})
}

// The emptied replica must refuse the same candidates as before.
func TestAReplicaYieldsToASnapshotOnlyIfItsLogEndsBeforeThat(t *testing.T) {
	decide(t, "free-MiB=10 expendable-MiB=1 Snap=end=5,20+MiB=7 wait=5s %", "replica end", facts.Table{
		"> Snap=end=5,11+MiB=7":        "(refused) end=5,10",
		"> Snap=end=5,10+MiB=7":        "(refused) replica end=5,10",
		"> Snap=end=4,20+MiB=7":        "(refused) replica end=5,10",
		"> Snap=end=5,20+MiB=8":        "(refused) replica end=5,10",
		"> Snap=end=5,20+MiB=7+term=6": "(refused) replica end=5,10",
	})
	decide(t, "free-MiB=10 expendable-MiB=1 Snap=end=5,20+MiB=7 wait=4s % > Snap=end=5,20+MiB=7", "replica end", facts.Table{
		"":                             "(refused) replica end=5,10",
		"wait=1s system":               "(refused) replica end=5,10",
		"wait=1s stopped":              "(refused) replica end=5,10",
		"wait=1s mark=lost":            "(refused) replica end=5,10",
		"wait=1s mark=lost floor=5,12": "(refused) replica end=5,10",
		"wait=1s mark=lost floor=5,12 App=term=6":     "(refused) end=5,10",
		"wait=1s mark=doubtful App=term=6":            "(refused) replica end=5,10",
		"wait=1s mark=doubtful floor=5,12":            "(refused) replica end=5,10",
		"wait=1s mark=doubtful floor=5,12 App=term=6": "(refused) end=5,12",
		"wait=1s mark=doubtful floor=5,9 App=term=6":  "(refused) end=5,10",
	})
	decide(t, "free-MiB=10 Snap=end=5,20+MiB=7 wait=5s % > Snap=end=5,20+MiB=7", "replica end voters", facts.Table{
		"":                        "(refused) replica end=5,10 voters=1,2,3",
		"expendable-MiB=1 system": "(refused) replica end=5,10 voters=1,2,3",
	})
}
