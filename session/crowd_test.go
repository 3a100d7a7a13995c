package session

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/internal/replay"
)

// writingEndpoint counts the events that its writer has found when it was woken.
type writingEndpoint struct {
	fakeEndpoint
	queued, written, wakes atomic.Int32
}

func (e *writingEndpoint) Queue(events []Event) { e.queued.Add(int32(len(events))) }

func (e *writingEndpoint) Wake() {
	e.wakes.Add(1)
	e.written.Add(e.queued.Swap(0))
}

func (e *writingEndpoint) Events(events []Event) {
	e.Queue(events)
	e.Wake()
}

// audience is a broker on one processor, with many sessions in one vhost.
type audience struct {
	*Broker
	endpoints []*writingEndpoint
	round     core.Effects // a delivery for each session
}

func newAudience(sessions int) *audience {
	a := &audience{}
	a.Broker = New(Options{
		Lap: func() (processors int) {
			time.Sleep(time.Millisecond)
			return 1
		},
	})
	a.AddGroup(1, &fakeGroup{}, &fakeGroup{})
	for range sessions {
		a.endpoints = append(a.endpoints, &writingEndpoint{})
		a.join("fleet", a.endpoints[len(a.endpoints)-1])
	}
	return a
}

func (a *audience) join(vhost string, e Endpoint) {
	s := &Session{id: uint64(len(a.round.List) + 1), vhost: vhost, group: a.group(1), endpoint: e}
	s.group.sessions[s.id] = s
	a.round.List = append(a.round.List, Event{Kind: core.EffectDelivered, Session: s.id})
}

// after returns the wake-ups and the written events of the vhost, after a pause.
func (a *audience) after(pause time.Duration) (wakes, written int) {
	time.Sleep(pause)
	synctest.Wait()
	for _, e := range a.endpoints {
		wakes += int(e.wakes.Load())
		written += int(e.written.Load())
	}
	return wakes, written
}

func TestABroadcastWakesItsWritersInPortions(t *testing.T) {
	const sessions = 2000
	replay.Test(t, func(t *testing.T) {
		a := newAudience(sessions)
		a.Dispatch(1, &a.round)
		if wakes, _ := a.after(0); wakes != crowd.Portion {
			t.Errorf("%d writers were woken at once", wakes)
		}
		if wakes, written := a.after(time.Second); wakes != sessions || written != sessions {
			t.Errorf("%d wake-ups have written %d events", wakes, written)
		}
	})
}

func TestOtherClientsDoNotWaitForTheWritersOfABroadcast(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		a := newAudience(2000)
		neighbour, plain := &writingEndpoint{}, &fakeEndpoint{}
		a.join("neighbour", neighbour)
		a.join("fleet", plain)
		a.Dispatch(1, &a.round)
		a.after(time.Millisecond)
		if neighbour.written.Load() != 1 || len(plain.events) != 1 {
			t.Errorf("another vhost got %d events, and an endpoint without a writer %d", neighbour.written.Load(), len(plain.events))
		}
		a.Dispatch(1, &core.Effects{List: a.round.List[1999:2000]})
		if written := a.endpoints[1999].written.Load(); written != 2 {
			t.Errorf("after a small round, its session has written %d events", written)
		}
		a.after(time.Second)
	})
}

func TestRepeatedBroadcastsReachEveryWriterAndShareItsWakeUp(t *testing.T) {
	const sessions, rounds = 2000, 3
	replay.Test(t, func(t *testing.T) {
		a := newAudience(sessions)
		for pass := 1; pass <= 2; pass++ {
			for range rounds {
				a.Dispatch(1, &a.round)
				a.after(time.Millisecond)
			}
			if wakes, written := a.after(time.Second); wakes > pass*sessions*3/2 || written != pass*rounds*sessions {
				t.Errorf("pass %d: %d wake-ups have written %d events", pass, wakes, written)
			}
		}
	})
}
