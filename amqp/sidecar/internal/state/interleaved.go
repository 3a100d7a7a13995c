package state

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// No node can store the properties of an incomplete message, or two incomplete bodies of one transaction. Only more input of
// the same application frees them, so no window can limit them. Connections that hold many take turns instead.

const (
	// ownInterleavedBytes is what a connection may hold without a turn. It leaves room for the bodies that are not cut yet.
	ownInterleavedBytes = 2 * exact.InterleavedBytes
	// idleTurn is the time without input after which a connection loses its turn. One thread may be writing to it and to the next.
	idleTurn = 10 * time.Second
)

// interleaved is a session's memory for several incomplete messages. turns.mu guards active, which other sessions read.
type interleaved struct {
	gathered int       // all that a tunnel's front end holds
	held     int64     // the messages' memory beyond ownInterleavedBytes
	logged   uint64    // the end of the input when held last fell
	bytes    int64     // held, or its peak until that input is stored; the session is in turns.queue unless this is 0
	granted  int64     // the part of bytes that it has had during a turn
	active   time.Time // when it last had input, or could have none
	waits    bool      // it has grown, and must not continue before its turn
}

// turns orders the sessions whose interleaved messages exceed ownInterleavedBytes. They share a quarter of the limit. Beyond
// that, only the first one that is not idle continues, up to the whole limit.
type turns struct {
	mu             sync.Mutex
	queue          []*interleaved
	bytes, granted int64 // the sums over the queue
}

// review passes a change to the turns. It closes a connection whose messages can never fit, because the sidecar's death
// would lose the input of all others.
func (x *interleaved) review(s *Session) {
	var bytes int64
	if s.in.Pieces && s.input != Closed { // without pieces, the claims limit the messages
		bytes = int64(max(s.in.Interleaved()+x.gathered-ownInterleavedBytes, 0))
	}
	if bytes == 0 && x.bytes == 0 {
		return
	}
	if bytes < x.held {
		x.logged = s.in.End
	}
	x.held = bytes
	// One read can complete all messages. If that ended the turn, an outage would leave each connection's in its log.
	unstored := s.in.Stored < x.logged && s.phase < Orphaned
	if unstored {
		bytes = max(bytes, x.bytes)
	}
	heldUp := unstored || !s.outage.IsZero() || s.input.Stopped()
	if limit := s.shared.Limit; !s.shared.turns.update(x, bytes, heldUp, limit, s.now) {
		const format = "incomplete messages exceed the memory limit of %d bytes: interleave fewer, or raise --memory-limit"
		s.refuse(wire.ReplyResourceError, fmt.Sprintf(format, limit))
		x.review(s)
	}
}

// update sets a session's bytes and decides whether it waits. It reports false if they have grown beyond the limit.
func (t *turns) update(x *interleaved, bytes int64, heldUp bool, limit int64, now time.Time) (fits bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if x.bytes == 0 {
		t.queue = append(t.queue, x)
	} else if bytes == 0 {
		t.queue = slices.DeleteFunc(t.queue, func(other *interleaved) bool { return other == x })
	}
	if bytes != x.bytes || x.waits || heldUp {
		x.active = now
	}
	asks := bytes > x.bytes || (x.waits && x.held > 0)
	t.bytes += bytes - x.bytes
	x.bytes = bytes
	needsTurn := asks && t.bytes > limit/4
	x.waits = needsTurn && t.first(now) != x
	hasTurn := needsTurn && !x.waits
	granted := min(x.granted, bytes)
	if hasTurn {
		granted = bytes
	}
	t.granted += granted - x.granted
	x.granted = granted
	return !hasTurn || t.granted <= limit
}

// first returns the session whose turn it is. The caller's is active.
func (t *turns) first(now time.Time) *interleaved {
	return t.queue[slices.IndexFunc(t.queue, func(x *interleaved) bool { return now.Sub(x.active) < idleTurn })]
}

// Gathered says how much memory the interleaved messages of a tunnel's front end take. That waits while Status.AwaitsTurn is set.
type Gathered struct{ Bytes int }

func (e Gathered) apply(s *Session) { s.interleaved.gathered = e.Bytes }
