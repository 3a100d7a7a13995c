package session

import (
	"testing"
	"testing/synctest"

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
