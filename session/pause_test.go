package session

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/replay"
)

func TestASessionSubmitsNothingWhileItHasDeferredCommands(t *testing.T) {
	deferred := func(b *Broker, waits bool) {
		fx := &core.Effects{List: []core.Effect{{Kind: core.EffectBacklog, Session: 5, Active: waits}}}
		b.Pause(1, fx)
		b.Dispatch(1, fx)
	}
	for name, end := range map[string]func(*Broker){
		"worked off":   func(b *Broker) { deferred(b, false) },
		"unregistered": func(b *Broker) { b.Unregistered(1, "no leader") },
	} {
		replay.Test(t, func(t *testing.T) {
			f, e := &fakeGroup{}, &fakeEndpoint{}
			b := newBroker(f)
			s := &Session{id: 5, group: b.group(1), endpoint: e}
			s.group.sessions[s.id] = s
			deferred(b, true)
			s.Do(&entry.TxSelect{})
			go func() { _ = s.Flush() }()
			synctest.Wait()
			if len(f.commands) > 0 || len(e.events) > 0 {
				t.Errorf("%s: submitted %v, and the endpoint got %v", name, f.commands, e.events)
			}
			end(b)
			synctest.Wait()
			if len(f.commands) != 1 {
				t.Errorf("%s: submitted %v afterwards", name, f.commands)
			}
		})
	}
}

func TestAPublisherIsSlowedDownForASecondAfterEachRequest(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		b := newBroker(&fakeGroup{})
		s := &Session{id: 5, group: b.group(1), endpoint: &fakeEndpoint{}}
		s.group.sessions[s.id] = s
		b.Pause(1, &core.Effects{List: []core.Effect{{Kind: core.EffectBacklog, Session: 5, Count: 300}}})
		began := time.Now()
		for range 10 {
			s.Do(&entry.TxSelect{})
			_ = s.Flush()
		}
		if took := time.Since(began); took != 4*300*time.Millisecond {
			t.Errorf("ten submits took %v, want a delay of the first four", took)
		}
	})
}

func TestASlowClientIsReported(t *testing.T) {
	f := &fakeGroup{}
	s := &Session{id: 5, group: newBroker(f).group(1)}
	if reported := s.ReportSlow(true); len(f.commands) != 1 || !reported {
		t.Errorf("submitted %v, and returned %v", f.commands, reported)
	}
}

// closingEndpoint can be closed from any goroutine.
type closingEndpoint struct {
	fakeEndpoint
	closing atomic.Bool
}

func (e *closingEndpoint) Ending() bool { return e.closing.Load() }

// A goroutine that wakes to check its connection allocates a timer for its next wait.
func TestPausedSessionsSleepUntilTheirClientsGo(t *testing.T) {
	const sessions = 1000
	replay.Test(t, func(t *testing.T) {
		b, e := newBroker(&fakeGroup{}), &closingEndpoint{}
		var resumed atomic.Int32
		for id := uint64(1); id <= sessions; id++ {
			s := &Session{id: id, group: b.group(1), endpoint: e}
			s.group.sessions[id] = s
			b.Pause(1, &core.Effects{List: []core.Effect{{Kind: core.EffectBacklog, Session: id, Active: true}}})
			go func() {
				s.pause.await(e)
				resumed.Add(1)
			}()
		}
		allocations := testing.AllocsPerRun(20, func() { time.Sleep(endingEvery) })
		if allocations > sessions/10 || resumed.Load() != 0 {
			t.Errorf("each check takes %v allocations, and %d sessions have resumed", allocations, resumed.Load())
		}
		e.closing.Store(true)
		time.Sleep(endingEvery)
		synctest.Wait()
		if resumed.Load() != sessions {
			t.Errorf("%d sessions have noticed that their connections are closing", resumed.Load())
		}
	})
}
