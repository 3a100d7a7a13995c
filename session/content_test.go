package session

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/replay"
)

// remoteContents is a fake store of messages on another node. Each message begins with the low byte
// of its position in the log.
type remoteContents struct {
	Contents
	fetches int
	gone    message.Loc
}

func (*remoteContents) Remote() bool { return true }

func (r *remoteContents) FetchContents(contents []message.Part) (list [][]byte, err error) {
	r.fetches++
	for _, c := range contents {
		if c.Loc == r.gone {
			break
		}
		b := make([]byte, c.Size)
		b[0] = byte(c.Loc)
		list = append(list, b)
	}
	if len(list) == 0 {
		return nil, errors.New("gone")
	}
	return list, nil
}

func deliveries(n int, size uint32) (events []Event) {
	for i := range n {
		events = append(events, Event{Kind: core.EffectDelivered, Content: core.Content{Loc: message.Loc(i + 1), Size: size}})
	}
	return events
}

func remoteSession(r *remoteContents, ahead *atomic.Int64) *Session {
	return &Session{group: &group{o: &Options{}, contents: r, readAhead: ahead}}
}

func wantContent(t *testing.T, s *Session, e *Event) {
	t.Helper()
	if record, parts, err := s.Content(e); err != nil || len(record) != int(e.Size) ||
		record[0] != byte(e.Loc) || len(parts) != len(e.Parts) {
		t.Fatalf("message %d has %d bytes and %d parts: %v", e.Loc, len(record), len(parts), err)
	}
}

func TestABacklogIsFetchedInBatches(t *testing.T) {
	var r remoteContents
	var ahead atomic.Int64
	s, events := remoteSession(&r, &ahead), deliveries(3000, 1000)
	events[7].Parts = []message.Part{{Loc: 9001, Size: 10}, {Loc: 9002, Size: 10}}
	events[8] = events[6] // the same message, delivered to another consumer
	s.Expect(events)
	for i := range events {
		wantContent(t, s, &events[i])
	}
	if r.fetches != 3 || ahead.Load() != 0 {
		t.Errorf("3 MB took %d requests, and %d bytes are still counted", r.fetches, ahead.Load())
	}
}

func TestAMessageThatIsGoneFailsAlone(t *testing.T) {
	r := remoteContents{gone: 3}
	s, events := remoteSession(&r, new(atomic.Int64)), deliveries(5, 10)
	s.Expect(events)
	for i := range events {
		if _, _, err := s.Content(&events[i]); (err != nil) != (i == 2) {
			t.Errorf("message %d: %v", i+1, err)
		}
	}
}

func TestReadingAheadIsBoundedInAnyOrder(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var r remoteContents
		var ahead atomic.Int64
		random, events := rand.New(rand.NewPCG(1, 2)), deliveries(200, 100<<10)
		for range 30 {
			s := remoteSession(&r, &ahead)
			s.Expect(events)
			for range 8 {
				wantContent(t, s, &events[random.IntN(len(events))])
				s.ahead.mu.Lock()
				own := s.ahead.bytes
				s.ahead.mu.Unlock()
				if own > sessionAheadBytes || ahead.Load() > nodeAheadBytes {
					t.Fatalf("a session has %d bytes, and the node %d", own, ahead.Load())
				}
			}
		}
		if ahead.Load() < nodeAheadBytes-fetchBytes {
			t.Errorf("only %d bytes were read ahead", ahead.Load())
		}
		time.Sleep(2 * aheadIdle)
		if ahead.Load() != 0 {
			t.Errorf("idle sessions keep %d bytes", ahead.Load())
		}
	})
}
