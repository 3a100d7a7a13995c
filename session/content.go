package session

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/panics"
)

// Limits on the message bodies that are fetched in advance from other nodes. Reaching them only
// costs a session more round trips.
const (
	fetchBytes        = 1 << 20  // bytes per batch
	fetchContents     = 4096     // contents per batch
	sessionAheadBytes = 4 << 20  // bytes that one session has fetched and not yet sent
	nodeAheadBytes    = 64 << 20 // bytes that all sessions have fetched and not yet sent
	expectedContents  = 1 << 16  // announced contents that a session remembers
	aheadIdle         = 2 * time.Second
)

// readAhead fetches a session's bodies in batches. The endpoint asks for a body when its socket has
// room, so a slow client holds back the next batch too.
type readAhead struct {
	mu       sync.Mutex
	expected []message.Part // not fetched yet, in the order of their events
	fetched  map[message.Loc]fetchedContent
	bytes    int         // total size of the fetched contents
	idle     *time.Timer // frees fetched: the endpoint drops the events of closed channels
}

type fetchedContent struct {
	data []byte
	uses int // expected reads that have not happened yet
}

// Expect announces events that the endpoint is about to send, so that Content can fetch their
// messages together. It is safe from any goroutine.
func (s *Session) Expect(events []Event) {
	for i := 0; s.resends != nil && i < len(events); i++ {
		s.resends.noteDelivery(&events[i], events[i].Record) // Content notes those without a record
	}
	if !s.group.contents.Remote() {
		return
	}
	a := &s.ahead
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.expected) >= expectedContents { // most entries of so long a list are stale
		a.expected = nil
	}
	for i := 0; i < len(events) && len(a.expected) < expectedContents; i++ {
		e := &events[i]
		if e.Record == nil && e.Size > 0 {
			a.expected = append(a.expected, message.Part{Loc: e.Loc, Size: e.Size})
		}
		if e.Kind != core.EffectBrowsed { // a selector may skip a browsed message before its body is needed
			a.expected = append(a.expected, e.Parts...)
		}
	}
}

// Content returns a delivery's encoded message. For a large body that is stored in several parts,
// it also returns the earlier parts; the last is in the message. It is safe from any goroutine.
func (s *Session) Content(e *Event) (record []byte, parts [][]byte, err error) {
	if record = e.Record; record == nil {
		if record, err = s.content(message.Part{Loc: e.Loc, Size: e.Size}); err != nil {
			return nil, nil, err
		}
		if s.resends != nil {
			s.resends.noteDelivery(e, record)
		}
	}
	for _, p := range e.Parts {
		b, err := s.content(p)
		if err != nil {
			return nil, nil, err
		}
		parts = append(parts, b)
	}
	return record, parts, nil
}

func (s *Session) content(c message.Part) ([]byte, error) {
	g, a := s.group, &s.ahead
	if !g.contents.Remote() {
		return g.contents.Content(c.Loc, c.Size)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if x, ok := a.fetched[c.Loc]; ok {
		x.uses--
		if x.uses > 0 {
			a.fetched[c.Loc] = x
		} else {
			delete(a.fetched, c.Loc)
			s.countAhead(-len(x.data))
		}
		return x.data, nil
	}
	if a.bytes > sessionAheadBytes-fetchBytes {
		s.dropAhead()
	}
	batch := a.batch(c, int(min(fetchBytes, nodeAheadBytes-g.readAhead.Load())))
	reserved := int64(0)
	for _, x := range batch[1:] {
		reserved += int64(x.Size)
	}
	g.readAhead.Add(reserved)
	defer g.readAhead.Add(-reserved)
	list, err := a.fetch(g.contents, batch)
	if err != nil {
		return nil, err
	}
	s.keepAhead(batch[1:len(list)], list[1:])
	return list[0], nil
}

// fetch reads messages from another node's replica. It releases a.mu meanwhile, because that may
// take seconds.
func (a *readAhead) fetch(from Contents, batch []message.Part) ([][]byte, error) {
	a.mu.Unlock()
	defer a.mu.Lock()
	return from.FetchContents(batch)
}

// batch returns the messages to fetch together: c, and up to room bytes of those that will be
// delivered after it. It removes them from a.expected.
func (a *readAhead) batch(c message.Part, room int) []message.Part {
	from := slices.Index(a.expected, c)
	if from < 0 {
		return []message.Part{c}
	}
	to := from + 1
	for ; to < len(a.expected) && to-from < fetchContents; to++ {
		room -= int(a.expected[to].Size)
		if room < 0 {
			break
		}
	}
	batch := slices.Clone(a.expected[from:to])
	copy(a.expected[to-from:], a.expected[:from]) // keeps the earlier entries, which belong to other links and are usually few
	if a.expected = a.expected[to-from:]; len(a.expected) == 0 {
		a.expected = nil
	}
	return batch
}

// keepAhead stores messages that were fetched in advance until the connection asks for them.
// s.ahead.mu is held.
func (s *Session) keepAhead(contents []message.Part, data [][]byte) {
	a := &s.ahead
	if len(contents) == 0 {
		return
	}
	if a.fetched == nil {
		a.fetched = map[message.Loc]fetchedContent{}
	}
	for i, c := range contents {
		x := a.fetched[c.Loc]
		x.uses++
		if x.uses == 1 {
			x.data = data[i]
			s.countAhead(len(x.data))
		}
		a.fetched[c.Loc] = x
	}
	if a.idle != nil {
		a.idle.Reset(aheadIdle)
		return
	}
	a.idle = time.AfterFunc(aheadIdle, func() {
		defer panics.Recover(s.group.o.Logger, panics.Connection, nil)
		a.mu.Lock()
		defer a.mu.Unlock()
		s.dropAhead()
	})
}

// dropAhead frees the messages that were fetched in advance. It puts them back on the list of those
// to fetch, since a slow client may still want them. s.ahead.mu is held.
func (s *Session) dropAhead() {
	a := &s.ahead
	var again []message.Part
	for loc, x := range a.fetched {
		again = append(again, message.Part{Loc: loc, Size: uint32(len(x.data))})
	}
	slices.SortFunc(again, func(x, y message.Part) int { return cmp.Compare(x.Loc, y.Loc) })
	a.expected = append(again, a.expected...)
	a.fetched = nil
	s.countAhead(-a.bytes)
}

func (s *Session) countAhead(bytes int) {
	s.ahead.bytes += bytes
	s.group.readAhead.Add(int64(bytes))
}
