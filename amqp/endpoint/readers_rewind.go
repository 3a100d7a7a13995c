package endpoint

import (
	"bytes"
	"time"

	"github.com/understudy-mq/understudy/session"
)

// A reader that has named its position skips nothing. If its client requeues a message, it waits until all its deliveries are
// settled, and then reads on from that message. Any other reader does not get that message again, as with RabbitMQ.

// readerStartPause lies between a consumer's start and its first message. FastStream requeues the messages that arrive
// together with consume-ok.
const readerStartPause = 10 * time.Millisecond

// pause keeps a new reader waiting for Readers.startPause.
func (r *Readers) pause(x *reader) {
	x.waits.Store(true)
	time.AfterFunc(r.startPause, func() {
		x.waits.Store(false)
		r.turns.add(x)
		r.wake()
	})
}

// rewindsTo returns the offset from which a reader will read again, or noneReturned. Readers.mu is held.
func (x *reader) rewindsTo() uint64 {
	if x.again == nil {
		return noneReturned
	}
	return x.returned
}

// mayRewind reports whether a reader is ready to do that. Readers.mu is held.
func (x *reader) mayRewind() bool {
	return x.rewindsTo() != noneReturned && x.batches.Len() == 0 && len(x.uncommitted) == 0
}

// awaitsRewind rewinds a reader if it can, and reports whether that has to wait.
func (r *Readers) awaitsRewind(x *reader) bool {
	if x.again == nil {
		return false
	}
	r.mu.Lock()
	offset, ready := x.returned, x.mayRewind()
	if ready {
		x.sentBelow = max(x.sentBelow, x.next)
		x.next, x.returned = offset, noneReturned
	}
	r.mu.Unlock()
	if ready {
		_ = x.from.Close()
		x.from = x.again(offset)
		x.waits.Store(false)
	}
	return offset != noneReturned && !ready
}

// cloned returns a reader's start for its rewinds, which does not keep its log entry in memory. It begins with a search by
// time, so that deleted messages do not count as missed again.
func cloned(e session.Event) session.Event {
	e.Record = bytes.Clone(e.Record)
	e.Request = max(e.Request, 1)
	return e
}
