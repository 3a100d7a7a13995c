package source

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestAPositionCountsOnlyOnceItIsFoundInTheLog(t *testing.T) {
	decide(t, "% beat", "noted proven", facts.Table{
		"at=1,34":                 "noted=1,34",
		"at=1,33":                 "",
		"at=1,33 prove":           "noted=1,33 proven=1",
		"at=1,5 prove":            "noted=1,5",
		"at=1,50,7":               "",
		"at=1,51":                 "",
		"at=2,50":                 "",
		"at=1,40 at=1,50,7":       "noted=1,40",
		"at=1,50 relays":          "",
		"at=1,50 unreadable":      "",
		"at=1,50 prove no-quorum": "noted=1,50",
		"remote-at=1,50 prove":    "proven=1",
		"at=1,50 cluster=other":   "",
		"at=1,50 cluster=":        "noted=1,50",
		"at=1,60 backup":          "noted=1,60",
	})
	decide(t, "% read", "noted", facts.Table{
		"at=1,40":                       "(entries 1) noted=1,40",
		"at=1,40,7":                     "(mismatch 0)",
		"at=1,51":                       "(ahead 0)",
		"at=1,40 backup":                "(entries 1)",
		"at=1,40 cluster=other":         "(mismatch 0)",
		"at=1,40 cluster=":              "(entries 1) noted=1,40",
		"at=1,40 backup beat >":         "(entries 1)",
		"at=1,40 at=0,40 backup beat >": "(entries 1)",
		"backup beat at=1,40":           "(entries 1)",
	})
}

func TestOnlyAQuorumProvesThatThePrimaryHasLostEntries(t *testing.T) {
	decide(t, "prove % beat", "diverged called", facts.Table{
		"at=1,52":             "",
		"at=1,53":             "diverged=1",
		"at=1,53 may-fence":   "diverged=1,stops",
		"at=1,40,7":           "diverged=1",
		"at=1,53 no-quorum":   "",
		"at=1,53 unreadable":  "",
		"at=1,53 cluster=":    "",
		"at=1,53 standby=":    "",
		"at=1,53 backup":      "",
		"at=0,53 at=1,54":     "diverged=1",
		"at=0,53 at=1,53":     "diverged=0",
		"at=0,40,7 at=1,50":   "diverged=0",
		"at=1,50 leaderless":  "called",
		"at=1,50 unreachable": "called",
		"at=2,50 leaderless":  "",
	})
	decide(t, "% compare-cuts", "", facts.Table{
		"at=1,50":           "(ok)",
		"at=1,5":            "(ok)",
		"at=1,53":           "(lost in group 1)",
		"at=0,50 at=1,20,7": "(lost in group 1)",
		"at=2,53":           "(ok)",
		"at=1,53 no-quorum": "(ok)",
	})
}
