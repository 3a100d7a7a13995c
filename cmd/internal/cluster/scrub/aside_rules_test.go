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
		"alone record give-up":         "(no reachable node has an intact copy) has=log has=store",
		"record give-up":               "(ok) aside=log aside=store no-vote",
		"record damaged=other give-up": "(in group 0, node 2 must first repair or...) has=log has=store",
		"record keep give-up":          "(no reachable node has an intact copy) has=log has=store",
		"record give-up keep":          "(ok) has=log has=store",
	})
}

func TestARunningNodeStartsOverOnlyBesideAnIntactReplica(t *testing.T) {
	check(t, "% start-over", "decided restart", facts.Table{
		"":                             "(ok) decided restart",
		"alone":                        "(a group has no other intact replica: move...)",
		"stopped":                      "(a group has no other intact replica: move...)",
		"damaged=other":                "(node 2 must first repair or complete its own data)",
		"damaged=other unusable=other": "(in group 0, no other replica is complete and intact)",
		"stream-gap=other":             "(node 2 must first repair or complete its own data)",
		"disk-fails":                   "(injected error)",
		"mounted":                      "(/data/store is a mount point, which cannot be moved...)",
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
		"stream-gap disk-low":                 "aside=log aside=store damaged",
		"damaged":                             "aside=log aside=store damaged",
		"stopped disk-low":                    "aside=log aside=store damaged",
		"stream-gap nowhere":                  "aside=log aside=store damaged=stuck",
		"stream-gap nowhere disk-low":         "aside=log aside=store damaged=stuck",
		"stream-gap nowhere operator-removes": "",
		"disk-fails":                          "aside=log aside=store damaged",
	})
}

func TestOnlyACompleteCopyElsewhereReplacesDataThatWasSetAside(t *testing.T) {
	check(t, "set-aside stream-gap %", "aside earlier", facts.Table{
		"step":                                   "aside=log aside=store",
		"disk-low step":                          "",
		"stream-gap=other disk-low step":         "aside=log aside=store",
		"give-up":                                "(ok) earlier=log",
		"give-up step":                           "(ok) earlier=log",
		"give-up prepare disk-low step":          "(ok)",
		"stream-gap=other nowhere=other give-up": "(in group 1, no other replica is complete...) aside=log aside=store",
	})
}

func TestStreamsThatWereSetAsideStayUntilTheyAreCopied(t *testing.T) {
	check(t, "stream-files set-aside disk-low % step", "aside damaged earlier", facts.Table{
		"":                                "",
		"stream-gap":                      "aside=streams damaged",
		"stream-gap step":                 "aside=streams damaged=stuck",
		"set-aside-again":                 "",
		"set-aside-again stream-gap step": "damaged=stuck earlier=streams",
		"stream-gap stream-gap=other":     "aside=log aside=store aside=streams damaged",
	})
}
