package sidecar

import (
	"context"
	"encoding/binary"
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

const (
	// largeBytes is the size from which a message needs a reservation. The sidecar holds each message whole, so
	// windows alone would allow one of the largest size for every connection.
	largeBytes = 256 << 10
	// The credit of a connection lies between these.
	smallCreditBytes = 32 << 10
	fullCreditBytes  = 8 << 20
	// A library that closes discards the automatically acknowledged messages that are under way. These two keep them
	// below the 4 MiB that Linux buffers for a direct connection.
	autoAckCreditBytes = 2 << 20
	autoAckSocketBytes = 256 << 10
	// reservationTurn is how long an incomplete message keeps its reservation at a time.
	reservationTurn = 2 * time.Second
)

// memory is the budget of all connections.
type memory struct {
	limit         int64
	input, output atomic.Int64 // the bytes that are buffered
	consumers     atomic.Int64 // the connections that have started a consumer

	// The large messages of each direction share half of the limit. With one pool, a worker's unread deliveries could
	// keep it from publishing the result that it must finish first.
	largeInput, largeOutput *semaphore.Weighted
}

func newMemory(limit int64) *memory {
	return &memory{limit: limit, largeInput: semaphore.NewWeighted(limit / 2), largeOutput: semaphore.NewWeighted(limit / 2)}
}

func (m *memory) used() int64 { return m.input.Load() + m.output.Load() }

func (m *memory) full() bool { return m.used() > m.limit }

// window returns the bytes of input that a connection may hold and its node has not read.
func (m *memory) window() int {
	if m.full() {
		return smallWindowBytes
	}
	return windowBytes
}

// share returns the bytes that a connection's deliveries may take. It leaves room for consumers that come later.
func (m *memory) share() int {
	return int(max((m.limit/2-m.output.Load())/2/max(m.consumers.Load(), 1), smallCreditBytes))
}

// credit returns the deliveries that a consumer's node may send ahead, in bytes. It is a power of two, because each
// change costs the cluster a log entry.
func (m *memory) credit() uint32 { return 1 << (bits.Len(uint(min(m.share(), fullCreditBytes))) - 1) }

// release frees the memory of a batch of output.
func (m *memory) release(b *batch) {
	m.output.Add(-int64(b.bytes))
	if b.reserved > 0 {
		m.largeOutput.Release(b.reserved)
	}
	*b = batch{}
}

// bodySize returns the size that a content header announces.
func bodySize(header *wire.Frame) uint64 {
	const sizeAt = 4
	if len(header.Payload) < sizeAt+8 {
		return 0
	}
	return binary.BigEndian.Uint64(header.Payload[sizeAt:])
}

// reservation is a wait for the memory of a large message.
type reservation struct {
	since time.Time
	stop  context.CancelFunc // nil unless a goroutine waits
}

// reserve waits for the memory of a large message, and returns the amount to release later. It returns 0 if the
// wait is stopped. A message beyond its pool's size passes alone. c.mu is held, and released during the wait.
func (c *conn) reserve(pool *semaphore.Weighted, size uint64, r *reservation) int64 {
	amount := int64(min(size, uint64(c.s.memory.limit/2)))
	if pool.TryAcquire(amount) {
		return amount
	}
	ctx, stop := context.WithCancel(c.ctx)
	defer stop()
	*r = reservation{time.Now(), stop}
	c.reviewReservations()
	c.mu.Unlock()
	err := pool.Acquire(ctx, amount)
	c.mu.Lock()
	*r = reservation{}
	if err != nil {
		return 0
	}
	return amount
}

// reviewReservations stops the waits that could last forever. c.mu is held.
func (c *conn) reviewReservations() {
	if stop := c.in.waiting.stop; stop != nil && (c.closeFrame != nil || c.finished) {
		stop()
	}
	w := &c.out.waiting
	if w.stop == nil {
		return
	}
	// The marks that make room for more input are behind the large delivery.
	needsMarks := len(c.in.large) > 0 || c.queries.awaited > 0 || (c.in.full && c.out.bytes > 0)
	// So is the outcome after which an application opens its window, and frees its own reservation.
	needsOutcomes := c.front != nil && c.front.Waits()
	if needsMarks || needsOutcomes || !c.listens() || c.link == nil || c.link.broken != nil {
		w.stop()
	} else if c.out.bytes == 0 && time.Since(w.since) >= outageWarning {
		c.s.report.warn("a large delivery waits for memory: raise the memory limit, or lower the prefetch counts",
			"other applications have not read their large deliveries")
	}
}

// largeMessage is a large message of the input that the node has not read completely.
type largeMessage struct {
	channel      uint16
	missing, end uint64 // the bytes of its body that are still to come, and the offset at which it ends
	size         uint64
	reserved     int64
	admitted     bool
}

// noteContent follows the large messages of the input. end is the offset after a header or body frame.
func (l *inputLog) noteContent(f *wire.Frame, end uint64) {
	for i := range l.large {
		if m := &l.large[i]; m.channel == f.Channel && m.missing > 0 {
			m.missing -= min(m.missing, uint64(len(f.Payload)))
			m.end = end
			return
		}
	}
	if f.Type == wire.FrameHeader && bodySize(f) >= largeBytes {
		l.large = append(l.large, largeMessage{channel: f.Channel, missing: bodySize(f), size: bodySize(f)})
	}
}

// abandonContent ends a channel's large message at a method, such as the reply to the broker's refusal.
func (l *inputLog) abandonContent(channel uint16) {
	for i := range l.large {
		if l.large[i].channel == channel {
			l.large[i].missing = 0
		}
	}
}

// admitLargeInput reserves the memory of a large message that has just begun. c.mu is held, and released during
// the wait.
func (c *conn) admitLargeInput() {
	last := len(c.in.large) - 1
	if last < 0 || c.in.large[last].admitted {
		return
	}
	m := c.in.large[last]
	m.admitted = true
	c.in.large = c.in.large[:last]
	switch {
	case c.front != nil: // its message is in memory already
		m.reserved = min(c.in.advance, int64(m.size))
		c.in.advance -= m.reserved
		c.releaseAdvance()
	case slices.ContainsFunc(c.in.large, func(other largeMessage) bool { return other.missing > 0 }):
		// A connection that waited with an incomplete message could wait for its own reservation.
	default:
		c.setInputFull(true)
		m.reserved = c.reserve(c.s.memory.largeInput, m.missing, &c.in.waiting)
	}
	c.in.large = append(c.in.large, m)
	c.releaseLargeInput()
}

// yieldLargeInput ends the reservation of a message that its application sends slowly, which would block the large
// publishes of all others. The message is admitted again at its next frame. c.mu is held.
func (c *conn) yieldLargeInput() {
	last, all := len(c.in.large)-1, c.s.memory
	if c.in.advance > 0 && !c.in.full && overdue(c.in.advanced, reservationTurn) &&
		(all.input.Load() <= all.limit/2 || !c.front.Assembles()) {
		c.releaseAdvance()
	}
	if last < 0 || c.in.full || !overdue(c.in.freed, reservationTurn) || all.input.Load() > all.limit/2 {
		return
	}
	if m := &c.in.large[last]; m.missing > 0 {
		all.largeInput.Release(m.reserved)
		m.reserved = 0
		m.admitted = false
	}
}

// releaseLargeInput ends the reservations of the large messages that the node has read. c.mu is held.
func (c *conn) releaseLargeInput() {
	if c.over || c.finished {
		c.releaseAdvance()
	}
	c.in.large = slices.DeleteFunc(c.in.large, func(m largeMessage) bool {
		done := c.over || c.finished || (m.missing == 0 && m.end <= c.mark.Read)
		if done {
			c.s.memory.largeInput.Release(m.reserved)
		}
		return done
	})
}

// releaseAdvance ends the reservation of a tunnel's front end. c.mu is held.
func (c *conn) releaseAdvance() {
	c.s.memory.largeInput.Release(c.in.advance)
	c.in.advance = 0
}
