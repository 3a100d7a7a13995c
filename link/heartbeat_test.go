package link

import (
	"testing"

	"github.com/understudy-mq/understudy/link/wire"
)

// A node that restarts replays its past, in which a data group may still follow an earlier primary
// while the system group follows none yet.
func TestAHeartbeatHasNoPositionInAnotherClustersLog(t *testing.T) {
	for _, c := range []struct {
		ofSystemGroup, ofDataGroup string
		retained                   bool
	}{
		{sourceID, sourceID, true},
		{"", "an-earlier-primary", false},
		{sourceID, "an-earlier-primary", false},
	} {
		n := serve(t, newHistory(), nil)
		system, data := newReplica(), newReplica()
		system.s = Standing{Role: Primary, Source: c.ofSystemGroup}
		data.s.Source = c.ofDataGroup
		l := linkWithToken(t, "any", n.address())
		l.followers.Store(&[]*follower{{group: 0, replica: system}, {group: 1, replica: data}})
		if err := l.beat(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		if retained := n.notes.of(l.o.Name()) != (wire.Position{}); retained != c.retained {
			t.Errorf("%+v: the primary retains log: %v", c, retained)
		}
	}
}
