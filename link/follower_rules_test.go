package link

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestOnlyTheNextIntactEntriesOfTheOwnPrimaryAreReplayed(t *testing.T) {
	decide(t, "% follow", "state at mismatch", facts.Table{
		"":                                   "state=following at=3",
		"bad-entry=index":                    "state=waiting at=2",
		"bad-entry=term":                     "state=waiting at=2",
		"bad-entry=hash":                     "state=halted at=2 mismatch",
		"cluster=other":                      "state=halted at=1 mismatch",
		"beat cluster=other":                 "state=waiting at=1",
		"cluster=other beat":                 "state=halted at=1 mismatch",
		"beat down beat -down cluster=other": "state=halted at=1 mismatch",
		"revived-primary":                    "state=halted at=1",
		"source= revived-primary":            "state=following at=3",
		"source= cluster=standby":            "state=halted at=1",
		"status=mismatch":                    "state=halted at=1 mismatch",
		"follower":                           "state=idle at=1",
		"remote":                             "state=idle at=1",
		"promoted":                           "state=idle at=1",
		"streams":                            "state=following at=3",
		"streams older":                      "state=waiting at=1",
		"streams bad-entry=hash":             "state=halted at=2 mismatch",
		"streams status=mismatch":            "state=halted at=1 mismatch",
	})
}

func TestAStandbyGivesUpOnlyIfEveryNodeHasPurgedItsEntries(t *testing.T) {
	decide(t, "% follow", "state why", facts.Table{
		"status=purged":        "state=halted why=(the primary has deleted entries that this standby...)",
		"status=purged down=a": "state=waiting why=(a node of the primary has deleted entries that...)",
		"status=purged down=b": "state=waiting why=(no answer from b: down)",
		"status=ahead":         "state=waiting why=(no node of the primary has reached this standby's...)",
		"status=ahead down=b":  "state=waiting why=(no answer from b: down)",
		"down=a":               "state=following",
	})
}

func TestAPostponedEntryIsReadAgainOnceItMayBeReplayed(t *testing.T) {
	decide(t, "postpones follow > % wait=150ms", "state #read", facts.Table{
		"":          "state=waiting #read=0",
		"ready":     "state=waiting #read=1",
		"promoted":  "state=idle #read=0",
		"remote":    "state=idle #read=0",
		"overtaken": "state=waiting #read=1",
	})
}

func TestEntriesThatAreNotAppliedAreReadAgain(t *testing.T) {
	decide(t, "slow follow > %", "state #read mismatch", facts.Table{
		"wait=999ms":       "state=idle #read=0",
		"wait=1s":          "state=following #read=2",
		"diverged wait=1s": "state=halted #read=0 mismatch",
		"promoted wait=1s": "state=idle #read=0",
		"remote wait=1s":   "state=idle #read=0",
	})
	decide(t, "streams follow > %", "state #read #ack", facts.Table{
		"wait=999ms":           "state=following #read=0 #ack=0",
		"wait=1s":              "state=following #read=0 #ack=1",
		"diverged wait=1s":     "state=halted #read=0 #ack=0",
		"promoted wait=1s":     "state=idle #read=0 #ack=0",
		"remote wait=1s":       "state=idle #read=0 #ack=0",
		"follower wait=1s":     "state=idle #read=0 #ack=0",
		"overtaken wait=500ms": "state=following #read=1 #ack=0",
		"down wait=1s":         "state=waiting #read=1 #ack=0",
	})
}
