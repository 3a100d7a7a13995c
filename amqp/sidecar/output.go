package sidecar

import (
	"bytes"
	"net"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// This file writes frames to the application, and tells the node how far that has got.

const (
	// A receipt travels alone after this much output. Otherwise it waits for input, or for the next tick.
	receiptOutput = 1024
	receiptBytes  = 1 << 20
	// queuedBytes is the output for a slow application at which the node is no longer read. Only streams, gets
	// and returns can reach it, because other deliveries need credit.
	queuedBytes = 24 << 20
	// directWriteTimeout is the longest that the node's reader waits for the application's socket.
	directWriteTimeout = 5 * time.Millisecond
	// streamTags is the first delivery tag of a stream's messages.
	streamTags = 3 << 51
)

// position is a place in the node's output, from a mark.
type position struct{ received, answered uint64 }

// batch is the frames up to a mark, or a frame of the sidecar's own.
type batch struct {
	pieces   net.Buffers // each has whole frames
	bytes    int
	written  int
	reserved int64 // of memory.largeOutput
	end      position
}

// add appends frames, and keeps the slice.
func (b *batch) add(frames []byte, m *memory) {
	if len(frames) > 0 {
		b.pieces = append(b.pieces, frames)
		b.bytes += len(frames)
		m.output.Add(int64(len(frames)))
	}
}

// deliveries returns the number of queues' messages that were written completely.
func (b *batch) deliveries() (count uint32) {
	rest, delivers, missing := b.written, false, uint64(0)
	for _, piece := range b.pieces {
		for _, f := range framesOf(piece[:min(len(piece), max(rest, 0))]) {
			switch f.Type {
			case wire.FrameMethod:
				var m wire.BasicDeliver
				ofQueue := f.id() == wire.IDBasicDeliver && m.Decode(f.Payload[4:]) == nil && m.DeliveryTag < streamTags
				delivers = ofQueue || f.id() == wire.IDBasicGetOk || f.id() == exact.KindDelivery.ID()
				continue
			case wire.FrameHeader:
				missing = bodySize(&f.Frame)
			default:
				missing -= uint64(len(f.Payload))
			}
			if delivers && missing == 0 {
				count++
			}
		}
		rest -= len(piece)
	}
	return count
}

// output has the frames that wait for the application.
type output struct {
	queued    []*batch // the first may be being written
	bytes     int
	writing   bool
	waiting   reservation
	failed    time.Time // when a write failed
	lastWrite time.Time

	blocked     bool      // the application has had the node's connection.blocked
	unblocked   time.Time // when that ended
	blockedHere bool      // it has had the sidecar's
	unstored    time.Time // since when a publish waits for a node that stores nothing; zero if none does

	progress
	unreportedBytes int
}

// progress says how much of the node's output the application has.
type progress struct {
	taken      position // of the output whose write has begun
	written    uint64   // position.received of the output whose write is complete
	deliveries uint32   // those after written that a failed write has completed
	dropped    bool     // some frames were never written
}

// rewind forgets the positions beyond received, which a promotion has lost.
func (o *output) rewind(received uint64) {
	if o.written >= received {
		o.written = received
		o.deliveries = 0
	}
	o.taken.received = min(o.taken.received, received)
	for _, b := range o.queued {
		b.end.received = min(b.end.received, received)
	}
}

// outputFull reports whether the node is not read. An application may read only once its publishes are
// written, so the marks that make room for those must still arrive. c.mu is held.
func (c *conn) outputFull() bool {
	limit := queuedBytes
	if m := c.s.memory; m.output.Load() > m.limit/2 {
		limit = 4 * smallCreditBytes
	}
	return c.out.bytes >= bufferBytes || (c.out.bytes >= limit && !c.in.full && c.queries.awaited == 0)
}

// listens reports whether the application still gets frames. c.mu is held.
func (c *conn) listens() bool { return c.dismissed.IsZero() && !c.isGone() }

func (c *conn) isGone() bool { return c.isHeadless || !c.left.IsZero() || !c.out.failed.IsZero() }

// write passes the frames before the last mark to the application: first those of earlier, which it takes over.
// c.mu is held, and released during the write.
func (c *conn) write(earlier *batch, frames []byte) {
	o := &c.out
	end := position{c.mark.Received, c.mark.Answered}
	if !c.listens() {
		o.dropped = o.dropped || earlier.bytes+len(frames) > 0
		c.s.memory.release(earlier)
		return
	}
	if !o.writing && earlier.bytes == 0 {
		c.s.memory.release(earlier)
		c.writeDirectly(frames, end)
		return
	}
	b := *earlier
	*earlier = batch{}
	b.add(bytes.Clone(frames), c.s.memory)
	b.end = end
	c.queueBatch(&b)
}

// writeDirectly writes frames without a copy, and queues them if the socket does not take them at once.
func (c *conn) writeDirectly(frames []byte, end position) {
	o := &c.out
	o.taken = end
	n := 0
	if len(frames) > 0 {
		now := time.Now()
		o.lastWrite = now
		o.writing = true
		c.mu.Unlock()
		_ = c.app.SetWriteDeadline(now.Add(directWriteTimeout)) // the write reports a closed socket
		n, _ = c.app.Write(frames)                              // writeQueued meets any error but the timeout again
		c.mu.Lock()
	}
	if n == len(frames) {
		c.noteWritten(n)
	} else {
		b := &batch{written: n, end: end}
		b.add(bytes.Clone(frames), c.s.memory)
		o.queued = slices.Insert(o.queued, 0, b)
		o.bytes += b.bytes
	}
	o.writing = len(o.queued) > 0
	if o.writing {
		c.spawn(c.writeQueued)
	}
}

// queue passes a frame of the sidecar's own to the application, without waiting. c.mu is held.
func (c *conn) queue(frame []byte) {
	if c.listens() {
		b := &batch{end: position{c.mark.Received, c.mark.Answered}}
		b.add(frame, c.s.memory)
		c.queueBatch(b)
	}
}

func (c *conn) queueBatch(b *batch) {
	o := &c.out
	o.bytes += b.bytes
	if last := len(o.queued) - 1; last > 0 && (o.queued[last].bytes < largeBytes || b.bytes == 0) {
		joined := o.queued[last]
		joined.pieces = append(joined.pieces, b.pieces...)
		joined.bytes += b.bytes
		joined.reserved += b.reserved
		joined.end = b.end
		return
	}
	o.queued = append(o.queued, b)
	if !o.writing {
		o.writing = true
		c.spawn(c.writeQueued)
	}
}

func (c *conn) writeQueued() {
	o := &c.out
	_ = c.app.SetWriteDeadline(time.Time{}) // the write reports a closed socket
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(o.queued) > 0 {
		b := o.queued[0]
		if o.failed.IsZero() {
			c.writeBatch(b)
		}
		o.queued = o.queued[1:]
		o.bytes -= b.bytes
		if c.front != nil && b.reserved > 0 {
			c.front.Keep(b.reserved)
			b.reserved = 0
		}
		c.s.memory.release(b)
		c.changed.Broadcast()
	}
	o.writing = false
	if c.closeFrame != nil || !c.listens() { // the final receipt and the close have waited for this
		c.sendLater()
	}
}

// writeBatch writes the rest of a batch. c.mu is held, and released during the write.
func (c *conn) writeBatch(b *batch) {
	o := &c.out
	o.taken = b.end
	rest := slices.Clone(b.pieces)
	if b.written > 0 {
		rest[0] = rest[0][b.written:]
	}
	c.mu.Unlock()
	n, err := rest.WriteTo(c.app.Conn)
	c.mu.Lock()
	b.written += int(n)
	o.lastWrite = time.Now()
	if err == nil {
		c.noteWritten(b.bytes)
		return
	}
	o.failed = o.lastWrite
	o.dropped = true
	if o.taken.received > o.written {
		o.deliveries = b.deliveries()
	}
}

// noteWritten records that the write of all taken output is complete. c.mu is held.
func (c *conn) noteWritten(size int) {
	c.out.written = c.out.taken.received
	c.out.unreportedBytes += size
	if c.link != nil && c.receiptDue(c.link) {
		c.sendLater()
	}
}

// receiptDue reports whether deliveries may wait for the next receipt. c.mu is held.
func (c *conn) receiptDue(l *link) bool {
	reported, limit := l.receipt.Received, receiptBytes
	if c.leased {
		reported = l.receipt.Written
	}
	if credit := int(l.receipt.Credit); c.consumes && credit > 0 {
		limit = min(limit, credit/4)
	} else if c.consumes && c.credit(l) > 0 {
		return true
	}
	unreported := c.out.written - min(reported, c.out.written)
	return unreported >= receiptOutput || (unreported > 0 && c.out.unreportedBytes >= limit)
}

// receipt returns the receipt that a link's node should have. c.mu is held.
func (c *conn) receipt(l *link) exact.Receipt {
	o := &c.out
	r := exact.Receipt{Received: o.taken.received, Answered: o.taken.answered, Closing: c.closeFrame != nil || c.lost != nil}
	if c.leased {
		r.ReceiptV2 = exact.ReceiptV2{
			Written: o.written, Credit: c.credit(l), Deliveries: o.deliveries,
			Final: !c.listens() && !o.writing, Release: c.released, Clean: c.wantsOk,
			Reached: c.s.nodes.reachReport(),
		}
	}
	return r
}

// credit returns the bytes of deliveries that a link's node may send ahead. c.mu is held.
func (c *conn) credit(l *link) uint32 {
	switch {
	case !c.leased || !c.listens() || c.closeFrame != nil || c.lost != nil:
		return 0
	case l.sent < c.in.cancelled: // the library of a cancelled consumer would discard its messages
		return 0
	case !l.creditFrom.IsZero() && time.Now().Before(l.creditFrom):
		return 0
	case c.front != nil && c.front.Stalled():
		return 0
	case c.autoAcks:
		return min(c.s.memory.credit(), autoAckCreditBytes)
	case c.consumes:
		return c.s.memory.credit()
	}
	return smallCreditBytes
}

// blockPublisher tells an application when an outage or a stalled node has kept its publishes for long. c.mu is held.
func (c *conn) blockPublisher() {
	o := &c.out
	pending := c.in.published > c.mark.Stored
	switch {
	case !pending || o.blocked || len(c.in.incomplete) > 0: // an incomplete message waits for the application
		o.unstored = time.Time{}
	case o.unstored.IsZero():
		o.unstored = time.Now()
	}
	waits := pending && (overdue(c.outage, shortOutage) || overdue(o.unstored, shortOutage))
	if waits && c.login.hearsBlocked && !o.blocked && !o.blockedHere {
		o.blockedHere = true
		c.queue(wire.AppendMethod(nil, 0, &wire.ConnectionBlocked{Reason: "sidecar: no node serves"}))
	}
}

// endOutage records that a node serves again. c.mu is held.
func (c *conn) endOutage() {
	c.outage = time.Time{}
	c.unblockPublisher()
}

// unblockPublisher reverses blockPublisher, unless the node has blocked the application since. c.mu is held.
func (c *conn) unblockPublisher() {
	if c.out.blockedHere && !c.out.blocked {
		c.queue(wire.AppendMethod(nil, 0, &wire.ConnectionUnblocked{}))
	}
	c.out.blockedHere = false
	c.out.unstored = time.Time{}
}
