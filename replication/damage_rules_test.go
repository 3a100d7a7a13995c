package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

// The lost records may include a vote, or an entry on which a majority has relied.
func TestALogWithADamagedEndLosesItsVote(t *testing.T) {
	decide(t, "%", "", facts.Table{
		"log-lost":                                      "(lost: [0 1])",
		"log-lost=uncertain":                            "(lost: [0 1])",
		"log-lost=unusable":                             "(unusable lost: [])",
		"voters=1 log-lost":                             "(no copy lost: [])",
		"voters=1 log-lost=uncertain":                   "(lost: [])",
		"voters=1 log-lost=uncertain+unusable":          "(no copy lost: [])",
		"voters=2 log-lost":                             "(lost: [0 1])",
		"voters=1 others-in-cluster log-lost":           "(no copy lost: [])",
		"voters=1 others-in-cluster log-lost=uncertain": "(lost: [0])",
		"stored-entry":                                  "(8 5)",
		"vacated stored-entry":                          "(0 0)",
		"empty stored-entry":                            "(0 0)",
	})
}

func TestANodeWithoutPeersDoesNotStartIfItCannotReplay(t *testing.T) {
	decide(t, "may-have-grown % check-replay", "", facts.Table{
		"voters=1":                      "(ok)",
		"voters=1 damaged=8":            "(ok)",
		"voters=1 damaged=9":            "(no copy)",
		"voters=1 applied=9 damaged=10": "(no copy)",
		"damaged=9":                     "(ok)",
	})
}

func TestADamagedEntryIsFetchedFromAnotherReplica(t *testing.T) {
	decide(t, "damaged=7 %", "", facts.Table{
		"fetch=6":                                "(entry 6)",
		"fetch=11":                               "(requested entry at index is unavailable)",
		"fetch=7":                                "(no other replica responds)",
		"peer=3 fetch=7":                         "(entry 7)",
		"peer=2+damaged=7 peer=3 fetch=7":        "(entry 7)",
		"peer=2+truncated=8 fetch=7":             "(no reachable replica has the entry intact)",
		"peer=2+truncated=8 mute-peer=3 fetch=7": "(the other replicas do not have the entry)",
		"peer=2+damaged=7 mute-peer=3 fetch=7":   "(no reachable replica has the entry intact)",
		"voters=1 fetch=7":                       "(the other replicas do not have the entry)",
		"peer=2 fetch=7 fetch=6 cut > fetch=7":   "(entry 7)",
		"read=7,0,7":                             "(no copy)",
		"peer=2 read=7,0,22":                     "(entry 7)",
		"peer=2 read=7,6,1":                      "(7)",
		"peer=2 read=7,0,23":                     "(log: group 1 entry 7 has 22 bytes, cannot read 23...)",
		"read=11,0,1":                            "(requested entry at index is unavailable)",
		"truncated=8 read=7,0,1":                 "(requested index is unavailable due to compaction)",
		"peer=2 link-read=5,4,5":                 "(entries 6 7 8)",
		"peer=2 link-read=5,4,5,300":             "(entries 6)",
		"link-read=5,4,5":                        "(error)",
		"damaged=9 peer=2 fetch=9 App=term=6+end=5,8+entries=1 fetch=9": "(entry 9) (LeaderUp)",
	})
	decide(t, "%", "", facts.Table{
		"copy=8,0":  "(true)",
		"copy=9,0":  "(false)",
		"copy=9,5":  "(true)",
		"copy=9,6":  "(false the other replicas do not have the entry)",
		"copy=11,0": "(false requested entry at index is unavailable)",
	})
}

func TestRaftWaitsForADamagedEntry(t *testing.T) {
	decide(t, "damaged=9,10 %", "applied unusable candidate", facts.Table{
		"peer=2 App=commit=10":                                       "applied=10",
		"App=commit=10":                                              "applied=8",
		"App=commit=10 peer=2 wait=1s":                               "applied=10",
		"App=commit=10 hung-up=2 campaign":                           "applied=8",
		"mute-peer=2 mute-peer=3 App=commit=10":                      "applied=8 unusable",
		"mute-peer=2 mute-peer=3 App=commit=10 Snap=end=5,20":        "(ok) applied=20",
		"mute-peer=2 mute-peer=3 App=commit=10 peer=2 pause fetch=9": "(entry 9) applied=8",
		"peer=2 App=commit=9 cut App=commit=10":                      "applied=10",
	})
}

func TestADamagedSegmentIsRewrittenFromThePeersCopies(t *testing.T) {
	decide(t, "long %", "first damaged checkpoint", facts.Table{
		"repair":                                                 "first=2",
		"damaged=3 peer=2+long repair":                           "first=2 checkpoint",
		"damaged=10 peer=2+long repair":                          "first=2 damaged checkpoint",
		"damaged=10 peer=2+long repair repair":                   "first=2 checkpoint",
		"damaged=3 repair > peer=2+long repair":                  "first=2 damaged",
		"damaged=3 repair > peer=2+long wait=1s repair":          "first=2",
		"damaged=3 repair wait=1s repair":                        "first=2 damaged checkpoint",
		"damaged=3 repair wait=1s repair wait=2s repair":         "first=2 damaged=no other replica responds checkpoint",
		"damaged=3 peer=2+long repair repair damaged=6 > repair": "first=2 checkpoint",
	})
}

func TestADamagedSegmentIsDroppedOnlyIfNothingNeedsIt(t *testing.T) {
	decide(t, "long bodies=3,6,9 damaged=6 peer=2+truncated=8 % repair", "first bodies damaged", facts.Table{
		"mute-peer=3":                            "first=8 bodies=9",
		"":                                       "first=2 bodies=9 damaged",
		"repair wait=9m":                         "first=2 bodies=9 damaged",
		"repair wait=10m":                        "first=8 bodies=9",
		"mute-peer=3 pin=7":                      "first=6 bodies=9 damaged",
		"mute-peer=3 pin=4":                      "first=4 bodies=9 damaged",
		"mute-peer=3 hold=6":                     "first=6 bodies=9 damaged",
		"mute-peer=3 hold=7":                     "first=8 bodies=9",
		"mute-peer=3 applied=6":                  "first=6 bodies=6,9 damaged",
		"mute-peer=3 applied=7":                  "first=8 bodies=9",
		"mute-peer=3 fails=Evacuate":             "first=2 bodies=3,6,9 damaged",
		"mute-peer=3 free-MiB=0":                 "first=2 bodies=3,6,9 damaged",
		"mute-peer=3 durable=6 fails=Checkpoint": "first=6 bodies=9 damaged",
		"peer=3+applied=6":                       "first=6 bodies=9 damaged",
		"peer=3+applied=7":                       "first=8 bodies=9",
		"peer=3+applied=6 repair wait=30s":       "first=8 bodies=9",
		"mute-peer=3 history":                    "first=8 bodies=9",
		"mute-peer=3 evacuation-takes=500ms":     "first=8 bodies=9",
		"mute-peer=3 evacuation-takes=501ms":     "first=6 bodies=6,9 damaged",
	})
	decide(t, "long applied=10 bodies=9 peer=2+applied=10+truncated=8 mute-peer=3 % repair", "first bodies damaged segments", facts.Table{
		"damaged=3":                 "first=4 bodies=9 segments=4",
		"damaged=6 pin=3":           "first=2 bodies=9 damaged segments=5",
		"damaged=3 reclaim":         "first=8 bodies=9 segments=2",
		"history damaged=3 reclaim": "first=8 bodies=9 segments=4",
	})
	decide(t, "long damaged=3 peer=2+long peer=3+long % repair", "first damaged", facts.Table{
		"":           "first=2",
		"free-MiB=0": "first=4",
	})
}

func TestACallBetweenEntriesHappensUnlessItFails(t *testing.T) {
	decide(t, "%", "", facts.Table{
		"between":                           "(called) (ok)",
		"pause between wait=1s resume":      "(context deadline exceeded)",
		"fails=Apply App=commit=10 between": "(the group has stopped)",
	})
}
