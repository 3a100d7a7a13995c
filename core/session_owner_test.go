package core_test

import (
	"math"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// attachOwned attaches alice's session "k", and returns its channel 1. The session is 0 if refused.
func attachOwned(d *coretest.Driver, x entry.AttachOwned) entry.Ref {
	x.Vhost = "/"
	x.User = "alice"
	x.Key = "k"
	x.Expiry = 60
	x.SessionsMax = 1
	for _, e := range d.Batch(1, &x) {
		if e.Kind == core.EffectAttached {
			at := entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: 1}
			d.Batch(1, &entry.ChannelOpen{Ref: at})
			return at
		}
	}
	return entry.Ref{}
}

func TestUsersOfOneNameHaveTheirOwnSessions(t *testing.T) {
	d := started(t)
	owners := []string{"", "oauth2:a#alice", "oauth2:b#alice"}
	var first []entry.Ref
	for _, owner := range owners {
		at := attachOwned(d, entry.AttachOwned{Owner: owner})
		if at.Session == 0 || slices.ContainsFunc(first, func(r entry.Ref) bool { return r.Session == at.Session }) {
			t.Fatalf("owner %q has session %d after %v", owner, at.Session, first)
		}
		first = append(first, at)
	}
	d.Batch(1, &entry.Detach{Ref: first[1]})
	d.Restart()
	for i, owner := range owners {
		info, _ := d.Machine.OwnedSession("/", "alice", owner, "k")
		if at := attachOwned(d, entry.AttachOwned{Owner: owner}); at.Session != first[i].Session ||
			info.ID != at.Session || info.Owner != owner {
			t.Errorf("owner %q resumes session %d, want %d; it is listed as %+v", owner, at.Session, first[i].Session, info)
		}
	}
}

func TestAResumeRequeuesDeliveriesFromUnreadableQueues(t *testing.T) {
	for _, keep := range []bool{false, true} {
		for _, detached := range []bool{false, true} {
			d := started(t)
			x := entry.AttachOwned{Owner: "o"}
			x.KeepInFlight = keep
			at := attachOwned(d, x)
			for _, name := range []string{"kept", "lost"} {
				publish := &entry.Publish{Ref: at, Record: coretest.Record("", name, nil, "x")}
				d.Batch(1, &entry.QueueDeclare{Ref: at, Name: name, Durable: true}, publish, publish, publish,
					&entry.Get{Ref: at, Queue: name}, &entry.Consume{Ref: at, Queue: name, Tag: name})
			}
			if detached {
				d.Batch(1, &entry.Detach{Ref: at})
			}
			held := d.Machine.HeldQueues("/", "alice", "o", "k", &core.Place{}, math.MaxInt)
			if !slices.Equal(slices.Sorted(slices.Values(held)), []string{"kept", "lost"}) {
				t.Fatalf("the session holds deliveries from %q", held)
			}
			x.Unreadable = "lost\nno such queue\n"
			attachOwned(d, x)
			d.Restart()
			kept, _ := d.Machine.Queue("/", "kept")
			lost, _ := d.Machine.Queue("/", "lost")
			if kept.Ready != 0 || lost.Ready != 3 {
				t.Errorf("keep %v, detached %v: %d and %d messages are ready, want 0 and 3", keep, detached, kept.Ready, lost.Ready)
			}
		}
	}
}
