package failover

import (
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
)

// If a primary is lost while it adds a group, the standby's copy of that group lacks the guard, the
// entry that makes confirms wait for the standby.
func TestAGroupWithoutAGuardDelaysTheProtectionButNotTheFailover(t *testing.T) {
	guard := entry.Guard{Number: 3, Standby: "b"}
	record := Record{Pair: "pair", Seq: 9, Active: "a", Standby: "b", Guard: guard.Number}
	for name, c := range map[string]struct {
		guards           []entry.Guard
		replayed, mayBid bool
	}{
		"every group has it":       {[]entry.Guard{guard, guard, guard}, true, true},
		"a new group has none":     {[]entry.Guard{guard, guard, {}}, false, true},
		"the system group has not": {[]entry.Guard{{}, guard, guard}, false, false},
		"a group has an older one": {[]entry.Guard{guard, guard, {Number: 2}}, false, false},
		"a group has a newer one":  {[]entry.Guard{guard, {Number: 4}, {}}, false, false},
	} {
		s := &Site{Cluster: "b", Source: "a", Standby: true, Guards: c.guards, State: State{Settings: Settings{Enabled: true}}}
		if replayed := (&Node{Leads: 1}).Note(s, 2).Replayed == guard.Number; replayed != c.replayed {
			t.Errorf("%s: the standby reports the guard as replayed: %v", name, replayed)
		}
		if why := obstacle(s, record); (why == "") != c.mayBid {
			t.Errorf("%s: the obstacle is %q", name, why)
		}
	}
}
