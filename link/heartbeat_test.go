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

// A node that has missed a rejoin answers for its former cluster. A standby cannot tell while it replays its own past.
func TestAnotherClustersProgressCountsForNeitherLagNorRecoveryPoint(t *testing.T) {
	for _, replayed := range []string{"", sourceID} {
		log := newHistory()
		log.many(2, 10)
		l := linkWithToken(t, "any", serve(t, log, nil).address())
		r := newReplica()
		r.s.Source = replayed
		l.followers.Store(&[]*follower{{group: 1, replica: r}})
		if err := l.beat(t.Context(), 0); err != nil || l.Followers()[0].Lag.Entries == 0 {
			t.Fatalf("the heartbeat shows no lag: %v", err)
		}
		r.s.Source = "the-present-primary"
		if lag := l.Followers()[0].Lag; lag.Entries > 0 || lag.ContactAge >= 0 {
			t.Errorf("after an answer for the primary %q, the lag is %+v", replayed, lag)
		}
		r.s.Position.Index = 1000
		if lag := l.Followers()[0].Lag; !lag.CaughtUp.IsZero() {
			t.Errorf("the recovery point is %v", lag.CaughtUp)
		}
	}
}
