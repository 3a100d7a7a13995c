package session

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/replay"
)

// Each word of a case is an event: the letter of its session, and ! if it is unsynced. "sync" is a
// sync point. The results are the positions of the events that each client has got.
func TestAnUnsyncedEventAndThoseBehindItWaitForASyncPoint(t *testing.T) {
	for _, c := range []struct {
		events     string
		a, b       []uint64
		syncPoints int
	}{
		{"a a b", []uint64{0, 1}, []uint64{2}, 0},
		{"a a! a", []uint64{0}, nil, 1},
		{"a! b a b!", nil, []uint64{1}, 1},
		{"a a! b a sync", []uint64{0, 1, 3}, []uint64{2}, 0},
		{"a! sync a a!", []uint64{0, 2}, nil, 1},
		{"a! round a!", nil, nil, 1},
		{"a! b! detach sync", nil, []uint64{1}, 0},
		{"a detach a", []uint64{0}, nil, 0},
	} {
		replay.Test(t, func(t *testing.T) {
			f := &fakeGroup{}
			broker := newBroker(f)
			var a, b fakeEndpoint
			attach(t, broker, f, &a, 'a')
			attach(t, broker, f, &b, 'b')
			before := len(f.commands)
			dispatchWords(broker, c.events)
			synctest.Wait()
			if !slices.Equal(a.tags(), c.a) || !slices.Equal(b.tags(), c.b) || len(f.commands)-before != c.syncPoints {
				t.Errorf("%+v: the clients have %v and %v, after %d sync points", c, a.tags(), b.tags(), len(f.commands)-before)
			}
		})
	}
}

func dispatchWords(b *Broker, words string) {
	var fx core.Effects
	for i, word := range strings.Fields(words) {
		switch word {
		case "round":
			b.Dispatch(1, &fx)
			fx.List = nil
		case "sync":
			fx.List = append(fx.List, Event{Kind: core.EffectSynced})
		case "detach":
			fx.List = append(fx.List, Event{Kind: core.EffectDetached, Session: 'a'})
		default:
			fx.List = append(fx.List, Event{Kind: core.EffectDelivered, Session: uint64(word[0]), Tag: uint64(i), Unsynced: len(word) > 1})
		}
	}
	b.Dispatch(1, &fx)
}

func (f *fakeEndpoint) tags() (tags []uint64) {
	for i := range f.events {
		tags = append(tags, f.events[i].Tag)
	}
	return tags
}

func TestAReportOfAPublishGoesToTheNodeAndNotToAClient(t *testing.T) {
	f, client := &fakeGroup{}, &fakeEndpoint{}
	b := newBroker(f)
	attach(t, b, f, client, 5)
	var fx core.Effects
	for _, id := range []uint64{5, 6, core.WillSession} {
		fx.List = append(fx.List, Event{Kind: core.EffectPublished, Session: id})
	}
	b.Dispatch(1, &fx)
	var connections []string
	b.o.Published = func(connection string, _ *Event) { connections = append(connections, connection) }
	b.Dispatch(1, &fx)
	if !slices.Equal(connections, []string{"c", ""}) || len(client.events) > 0 {
		t.Errorf("the node hears of %q, and the client gets %+v", connections, client.events)
	}
}

func TestTheAnswerToADrainWaitsBehindUnsyncedDeliveries(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		f, client := &fakeGroup{}, &fakeEndpoint{}
		b := newBroker(f)
		answer := make(chan Jobs, 1)
		attach(t, b, f, client, 'a').drainAnswers = []chan Jobs{answer}
		dispatchWords(b, "a!")
		b.Dispatch(1, &core.Effects{List: []Event{{Kind: core.EffectReply, Command: entry.KindDrain, Session: 'a'}}})
		early := len(answer)
		dispatchWords(b, "sync")
		if early != 0 || len(answer) != 1 || len(client.events) != 1 {
			t.Errorf("%d answers came before the sync and %d in all, and the client has %+v", early, len(answer), client.events)
		}
	})
}
