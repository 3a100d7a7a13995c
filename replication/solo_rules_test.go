package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestAnOnlyVoterElectsItselfOnlyIfNoPeerIsAhead(t *testing.T) {
	decide(t, "system voters=1 %", "leader amnesia fault ran-alone checked", facts.Table{
		"":                        "leader ran-alone checked",
		"may-have-grown tick=19":  "",
		"may-have-grown campaign": "",
		"may-have-grown tick=20":  "leader ran-alone checked",
		"may-have-grown offline":  "leader checked",
		"empty may-have-grown":    "leader checked",
		"seeded only-state":       "leader checked",
		"seeded":                  "leader ran-alone checked",
		"seeded only-state may-have-grown tick=20":    "leader ran-alone checked",
		"may-have-grown hello=2+commit=11 tick=20":    "(ok) amnesia",
		"may-have-grown hello=2+commit=10":            "(refused)",
		"may-have-grown mark=lost floor=5,12 tick=20": "amnesia",
		"may-have-grown rebuilding":                   "",
		"voters=1,2 ran-alone":                        "",
		"voters=1,2 Heartbeat":                        "checked",
		"voters=1,2 Heartbeat=term=6":                 "",
	})
	decide(t, "system voters=1 learners=2,3 %", "leader amnesia stopped fault unheard", facts.Table{
		"hello=2":                                       "(ok) unheard=0",
		"hello=2 hello=3+commit=10":                     "(ok) (ok) leader unheard=0",
		"hello=2 hello=3+commit=11":                     "(ok) (ok) amnesia unheard=0",
		"hello=2 hello=3+commit=11+foreign":             "(ok) (ok) leader unheard=0",
		"no-cluster-id hello=2+commit=11+no-cluster-id": "(ok) unheard=0",
		"hello=2 hello=2+commit=11":                     "(ok) (ok) amnesia unheard=0",
		"ran-alone hello=2+commit=11":                   "(undecided) stopped fault=1 unheard=0",
		"ran-alone hello=2+commit=11 hello=2+commit=11": "(undecided) (ok) stopped fault=1 unheard=0",
		"tick=20":                                    "leader unheard=2",
		"tick=20 hello=2+commit=10":                  "(ok) leader unheard=1",
		"tick=20 hello=2+commit=11":                  "(undecided) leader stopped fault=1 unheard=2",
		"tick=20 hello=2 hello=2+commit=11":          "(ok) (ok) leader unheard=1",
		"tick=20 acks=2 promote=2 hello=3+commit=11": "(ok) (ok) leader unheard=0",
	})
}

func TestADataGroupWaitsForTheSystemGroupsCheck(t *testing.T) {
	decide(t, "voters=1 learners=2 %", "leader amnesia unchecked", facts.Table{
		"":                  "unchecked",
		"hello=2":           "(ok) leader",
		"hello=2+commit=11": "(ok) amnesia unchecked",
		"voters=1,3":        "",
	})
	decide(t, "system %", "checked unchecked leader", facts.Table{
		"voters=1 may-have-grown tick=19":                               "unchecked",
		"mark=lost floor=5,12 App=term=6+entries=1+commit=11":           "",
		"App=term=6+entries=1+commit=11":                                "checked",
		"voters=1 may-have-grown pause App=commit=10 hung-up=2 tick=20": "unchecked",
	})
}

func TestAStrangerWithTheClustersDataShowsThatAnOnlyVoterHasForked(t *testing.T) {
	decide(t, "system voters=1 %", "fault", facts.Table{
		"hello=4":                             "(refused) fault=1",
		"hello=4 reload":                      "(refused) fault=1",
		"hello=4+fresh":                       "(refused)",
		"hello=4+foreign":                     "(refused)",
		"no-cluster-id hello=4+no-cluster-id": "(refused)",
		"removed=4 hello=4":                   "(refused)",
		"may-have-grown hello=4":              "(refused)",
		"voters=1,2 leads hello=4":            "(refused)",
	})
}

func TestOnlyMembersAndTheNodesThatTheyNameAreAdmitted(t *testing.T) {
	decide(t, "system %", "connects", facts.Table{
		"> hello=2":                        "(ok)",
		"> hello=4":                        "(refused)",
		"introduces=2,4 > hello=4 hello=2": "(ok) (ok) connects=4",
		"from=5 introduces=4 > hello=4":    "(refused)",
		"removed=4 introduces=4 > hello=4": "(refused)",
		"empty joins > hello=4+fresh":      "(ok) connects=4",
		"empty > hello=4":                  "(ok) connects=4",
		"empty > hello=4+fresh":            "(refused)",
		"empty > hello=2":                  "(ok)",
	})
}

// Its groups remind it of its loss, so it does not vote.
func TestAnEmptiedVoterIsAdmitted(t *testing.T) {
	decide(t, "%", "", facts.Table{"registered=2 hello=fresh": "(ok)"})
}
