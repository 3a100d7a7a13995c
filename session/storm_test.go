package session

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/replay"
)

func TestAStormOfAttachesHasAWindowThatDelaysNoOtherVhostAndNoResume(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		f := &fakeGroup{}
		b := newBroker(f)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var clients sync.WaitGroup
		connect := func(s *Session) {
			s.group = b.group(1)
			s.endpoint = &fakeEndpoint{}
			clients.Go(func() {
				if err := s.group.attach(ctx, &entry.AttachOwned{}, s); err != nil && !errors.Is(err, context.DeadlineExceeded) {
					t.Error(err)
				}
			})
		}
		submitted := 0
		expect := func(after string, want int) {
			synctest.Wait()
			submitted += len(f.take())
			if submitted != want {
				t.Errorf("after %s, %d attaches were submitted, want %d", after, submitted, want)
			}
		}
		for range 3 * attachesInFlight {
			connect(&Session{vhost: "fleet"})
		}
		expect("a storm", attachesInFlight)
		connect(&Session{vhost: "quiet"})
		expect("another vhost's client", attachesInFlight+1)
		resume := &Session{vhost: "fleet"}
		resume.exact = &Exact{Resumes: true, session: resume}
		connect(resume)
		expect("a resume", attachesInFlight+2)
		b.Dispatch(1, &core.Effects{List: []Event{{Kind: core.EffectAttached, Session: 1, Epoch: 1, Node: 7, Request: 1}}})
		expect("one result", attachesInFlight+3)
		clients.Wait()
	})
}

// turnGroup records the turns that sessions await.
type turnGroup struct {
	fakeGroup
	bytes map[string]int // by vhost
}

func (g *turnGroup) AwaitTurn(vhost string, bytes int) func(int) {
	return func(ended int) { g.bytes[vhost] += min(bytes, ended) }
}

func TestCommandsAndPiecesAwaitTheTurnOfTheirVhost(t *testing.T) {
	g := &turnGroup{bytes: map[string]int{}}
	b := newBroker(&g.fakeGroup)
	s := attach(t, b, &g.fakeGroup, &fakeEndpoint{}, 1)
	s.group.submitter = g
	s.Settle(1, entry.Accepted, false, 1, 1)
	if err := s.Flush(); err != nil || g.bytes["/"] == 0 {
		t.Errorf("a command has awaited %v: %v", g.bytes, err)
	}
	s.Fragment(1, make([]byte, PieceBytes))
	if g.bytes["/"] < PieceBytes {
		t.Errorf("a piece has awaited %v", g.bytes)
	}
}
