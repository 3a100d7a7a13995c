package session

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/replay"
)

func TestCloseSucceedsOnlyOnceTheEndIsApplied(t *testing.T) {
	apply := func(e Event) func(*Broker) {
		return func(b *Broker) { b.Dispatch(1, &core.Effects{List: []Event{e}}) }
	}
	for name, c := range map[string]struct {
		then  func(*Broker)
		cause string // "" for success
	}{
		"applied":      {apply(Event{Kind: core.EffectReply, Command: entry.KindEnd, Session: 1}), ""},
		"taken over":   {apply(Event{Kind: core.EffectDetached, Session: 1, Text: "taken over"}), "taken over"},
		"unregistered": {func(b *Broker) { b.Unregistered(1, "no leader") }, "no leader"},
		"no response":  {func(*Broker) { time.Sleep(closeWait) }, "does not respond"},
	} {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				f := &fakeGroup{}
				b := newBroker(f)
				s, result := attach(t, b, f, &fakeEndpoint{}, 1), make(chan error, 1)
				go func() { result <- s.Close() }()
				synctest.Wait()
				apply(Event{Kind: core.EffectReply, Command: entry.KindQos, Session: 1})(b)
				apply(Event{Kind: core.EffectReply, Command: entry.KindEnd, Session: 2})(b)
				synctest.Wait()
				if len(result) > 0 || f.last().Kind() != entry.KindEnd {
					t.Fatalf("Close must submit the end and wait; the last command is %T", f.last())
				}
				c.then(b)
				if err := <-result; (err == nil) != (c.cause == "") || (err != nil && !strings.Contains(err.Error(), c.cause)) {
					t.Errorf("got %v, want the cause %q", err, c.cause)
				}
				if n := len(b.group(1).closing); n > 0 {
					t.Errorf("%d sessions are still closing", n)
				}
			})
		})
	}
}

func TestCloseFailsIfTheGroupRefusesTheCommands(t *testing.T) {
	f := &fakeGroup{}
	b := newBroker(f)
	s := attach(t, b, f, &fakeEndpoint{}, 1)
	defer b.Unregistered(1, "the test is over") // ends the retries
	f.err = errors.New("disk full")
	if err := s.Close(); err == nil || !strings.Contains(err.Error(), "disk full") {
		t.Errorf("got %v", err)
	}
}
