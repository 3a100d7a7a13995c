package management

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
)

// tallied is one reading of a vhost's counters, with the totals that are expected after it.
type tallied struct {
	name         string
	there        bool // the vhost exists
	leads        bool
	published    uint64
	deadLettered uint64
	total        uint64 // the expected total of publishes
	dead         uint64
}

func TestNoTotalFallsWhenACounterRestartsOrVanishes(t *testing.T) {
	var c tally
	for _, l := range []tallied{
		{"at first", true, true, 10, 4, 10, 4},
		{"later", true, true, 15, 5, 15, 5},
		{"another node leads", true, false, 20, 9, 20, 5},
		{"this one leads again", true, true, 20, 10, 20, 6},
		{"a state was installed and counts anew", true, true, 3, 1, 23, 7},
		{"the vhost is deleted", false, true, 0, 0, 23, 7},
		{"and made anew", true, true, 2, 0, 25, 7},
	} {
		seen := map[source]counted{}
		if l.there {
			c.vhost(seen, source{group: 1, vhost: "id"}, l.leads, func(node uint64) bool { return node == 7 }, []core.Traffic{
				{Counters: core.Counters{Node: 7, Published: l.published}},
				{Counters: core.Counters{Node: 8, Published: 100}},
			}, core.DeadLetters{{core.StrategyAtMostOnce: {Expired: l.deadLettered}}})
		}
		if c.seen = seen; c.sum.Counters.Published != l.total || c.sum.Buried.Expired != l.dead {
			t.Errorf("%s: %d published, %d dead, want %d and %d", l.name, c.sum.Counters.Published, c.sum.Buried.Expired, l.total, l.dead)
		}
	}
}
