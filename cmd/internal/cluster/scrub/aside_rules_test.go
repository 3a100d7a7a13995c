package scrub

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestANodeCountsAsReplicatedOnlyWhileEachGroupHasAnotherVoter(t *testing.T) {
	check(t, "%", "replicated unrecorded", facts.Table{
		"record":                   "replicated",
		"alone opened":             "",
		"alone record":             "",
		"record demote record":     "",
		"record stopped record":    "",
		"disk-fails record":        "unrecorded",
		"record disk-fails record": "replicated",
	})
}

func TestAStoppedNodeGivesUpOnlyDataThatOthersHave(t *testing.T) {
	check(t, "% prepare", "has aside no-vote", facts.Table{
		"alone record give-up": "(no reachable node has an intact copy) has=log has=store",
		"record give-up":       "(ok) aside=log aside=store no-vote",
		"record keep give-up":  "(no reachable node has an intact copy) has=log has=store",
		"record give-up keep":  "(ok) has=log has=store",
	})
}

func TestARunningNodeStartsOverOnlyBesideAnIntactReplica(t *testing.T) {
	check(t, "% start-over", "decided restart", facts.Table{
		"":                             "(ok) decided restart",
		"alone":                        "(a Raft group has no other intact replica: move...)",
		"stopped":                      "(a Raft group has no other intact replica: move...)",
		"damaged=other":                "(node 2 must first repair or complete its own data)",
		"damaged=other unusable=other": "(a Raft group has no other intact replica: move...)",
		"stream-gap=other":             "(node 2 must first repair or complete its own data)",
		"disk-fails":                   "(injected error)",
	})
}

func TestANodeTellsItsPeersWhatTheyCannotRelyOn(t *testing.T) {
	check(t, "alone %", "again", facts.Table{
		"unusable step condition":            "(ok)",
		"damaged unusable step condition":    "(damaged) again",
		"stopped condition fetch-dropped":    "(incomplete) (the group has stopped)",
		"stream-gap condition fetch-dropped": "(incomplete) (ok)",
	})
}

func TestDataThatWasSetAsideIsKeptUntilTheNodeIsCompleteOrNeedsTheRoom(t *testing.T) {
	check(t, "alone set-aside % step", "aside damaged", facts.Table{
		"":                                    "",
		"stream-gap":                          "aside=log aside=store damaged",
		"stream-gap disk-low":                 "damaged",
		"stopped disk-low":                    "aside=log aside=store damaged",
		"stream-gap nowhere":                  "aside=log aside=store damaged=stuck",
		"stream-gap nowhere disk-low":         "aside=log aside=store damaged=stuck",
		"stream-gap nowhere operator-removes": "",
		"disk-fails":                          "aside=log aside=store damaged",
	})
}
