package state

import (
	"bytes"
	"net"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// This file passes frames to the application, and follows how far that has got.

const (
	// LargeBytes is the size from which a delivery needs a reservation. The sidecar holds it whole until its mark, so
	// credit alone would allow one of the largest size for every session.
	LargeBytes = 256 << 10
	// streamTags is the first delivery tag of a stream's messages.
	streamTags = 3 << 51
)

// position is a place in the node's output, from a mark.
type position struct{ received, answered uint64 }

// Batch is the frames up to a mark, or a frame of the sidecar's own.
type Batch struct {
	Reserved int64 // for its large delivery; Actions.Freed returns it

	pieces  net.Buffers // each has whole frames
	bytes   int
	written int
	end     position
}

// Add appends frames, and keeps the slice.
func (b *Batch) Add(frames []byte, m *Shared) {
	if len(frames) > 0 {
		b.pieces = append(b.pieces, frames)
		b.bytes += len(frames)
		m.Output.Add(int64(len(frames)))
	}
}

// Bytes returns the size of the frames.
func (b *Batch) Bytes() int { return b.bytes }

// Free empties the batch, and returns its reservation.
func (b *Batch) Free(m *Shared) (reserved int64) {
	if b.bytes > 0 {
		m.Output.Add(-int64(b.bytes))
	}
	reserved = b.Reserved
	*b = Batch{}
	return reserved
}

// deliveries returns the number of queues' messages that were written completely.
func (b *Batch) deliveries() (count uint32) {
	rest, delivers, missing := b.written, false, uint64(0)
	for _, piece := range b.pieces {
		for _, f := range frames.Of(piece[:min(len(piece), max(rest, 0))]) {
			switch f.Type {
			case wire.FrameMethod:
				var m wire.BasicDeliver
				ofQueue := f.ID() == wire.IDBasicDeliver && m.Decode(f.Arguments()) == nil && m.DeliveryTag < streamTags
				delivers = ofQueue || f.ID() == wire.IDBasicGetOk || f.ID() == exact.KindDelivery.ID()
				continue
			case wire.FrameHeader:
				missing = f.BodySize()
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
	queued    []*Batch // the first may be being written
	bytes     int
	writing   bool      // the caller owes a Written or a WrittenNow
	failed    time.Time // when the application became Unwritable
	lastWrite time.Time

	blocked     bool      // the application has had the node's connection.blocked
	unblocked   time.Time // when that ended
	blockedHere bool      // it has had the sidecar's
	unstored    time.Time // since when a publish waits for a node that stores nothing; zero if none does

	taken           position // of the output whose write has begun
	written         uint64   // position.received of the output whose write is complete
	deliveries      uint32   // those after written that a failed write has completed
	dropped         bool     // some frames were never written
	unreportedBytes int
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

// pass passes on the frames before the last mark.
func (o *output) pass(s *Session, earlier *Batch, rest []byte) {
	if s.app == Listening && (o.writing || earlier.bytes > 0) {
		b := *earlier
		*earlier = Batch{}
		b.Add(bytes.Clone(rest), s.shared)
		b.end = s.at
		o.add(&b, s)
		return
	}
	o.dropped = o.dropped || (s.app != Listening && earlier.bytes+len(rest) > 0)
	s.actions.Freed += earlier.Free(s.shared)
	if s.app != Listening {
		return
	}
	o.taken = s.at
	if len(rest) == 0 {
		o.noteWritten(s, 0)
		return
	}
	o.writing = true
	o.lastWrite = s.now
	s.do(WriteNow)
}

func (o *output) add(b *Batch, s *Session) {
	o.bytes += b.bytes
	if last := len(o.queued) - 1; last > 0 && (o.queued[last].bytes < LargeBytes || b.bytes == 0) {
		joined := o.queued[last]
		joined.pieces = append(joined.pieces, b.pieces...)
		joined.bytes += b.bytes
		joined.Reserved += b.Reserved
		joined.end = b.end
		return
	}
	o.queued = append(o.queued, b)
	if !o.writing {
		o.lastWrite = s.now // the idle time before a write does not make it stuck
		o.beginWrite(&s.actions)
	}
}

// beginWrite asks for the write of the rest of the first batch.
func (o *output) beginWrite(a *Actions) {
	b := o.queued[0]
	o.writing = true
	o.taken = b.end
	a.Do |= Write
	a.Frames = slices.Clone(b.pieces)
	if b.written > 0 {
		a.Frames[0] = a.Frames[0][b.written:]
	}
}

// endWrite continues with the next batch, if there is one.
func (o *output) endWrite(s *Session) {
	for len(o.queued) > 0 && !o.failed.IsZero() {
		o.dropped = true
		o.removeFirst(s)
	}
	if len(o.queued) > 0 {
		o.beginWrite(&s.actions)
		return
	}
	o.queued = nil
	o.writing = false
	if s.input == Closed || s.app != Listening { // the final receipt has waited for this
		s.do(Send)
	}
}

func (o *output) removeFirst(s *Session) {
	o.bytes -= o.queued[0].bytes
	s.actions.Freed += o.queued[0].Free(s.shared)
	o.queued = o.queued[1:]
}

// noteWritten records that the write of all taken output is complete.
func (o *output) noteWritten(s *Session, size int) {
	o.written = o.taken.received
	o.unreportedBytes += size
	if s.phase == Linked && s.receiptDue() {
		s.do(Send)
	}
}

// WrittenNow answers WriteNow. The socket has taken Bytes of the Frames.
type WrittenNow struct {
	Frames []byte
	Bytes  int
}

func (e *WrittenNow) apply(s *Session) {
	o := &s.out
	if e.Bytes == len(e.Frames) {
		o.noteWritten(s, e.Bytes)
	} else {
		b := &Batch{written: e.Bytes, end: o.taken}
		b.Add(bytes.Clone(e.Frames), s.shared)
		o.queued = slices.Insert(o.queued, 0, b)
		o.bytes += b.bytes
	}
	o.endWrite(s)
}

// Written answers Write.
type Written struct {
	Bytes  int
	Failed bool
}

func (e Written) apply(s *Session) {
	o := &s.out
	b := o.queued[0]
	b.written += e.Bytes
	o.lastWrite = s.now
	if !e.Failed {
		o.noteWritten(s, b.bytes)
		o.removeFirst(s)
	} else {
		s.stopWriting()
		if o.taken.received > o.written {
			o.deliveries = b.deliveries()
		}
	}
	o.endWrite(s)
}

// Skipped says that frames without a mark were dropped, because the application gets no more.
type Skipped struct{}

func (Skipped) apply(s *Session) { s.out.dropped = true }

// ReadsNode reports whether the caller may read further frames of the node. awaited says that a tunnel waits for an answer.
func (s *Session) ReadsNode(awaited bool) bool {
	m := s.shared
	limit := m.Sizes.Queued
	if m.Output.Load() > m.Limit/2 {
		limit = min(limit, 4*smallCreditBytes)
	}
	// An application may read only once its publishes are written, so the marks that make room for those must still arrive.
	needsMarks := awaited || (s.input.Stopped() && s.obeys(marksPassOutput))
	return s.phase == Ended || s.out.bytes < limit || (needsMarks && s.out.bytes < m.Sizes.Buffer)
}

// block tells an application when an outage or a stalled node has kept its publishes for long.
func (o *output) block(s *Session) {
	pending := s.in.Published > s.in.Stored
	switch {
	case !pending || o.blocked:
		o.unstored = time.Time{}
	case o.unstored.IsZero():
		o.unstored = s.now
	}
	waits := pending && (s.overdue(s.outage, ShortOutage) || s.overdue(o.unstored, ShortOutage))
	if waits && s.peer.HearsBlocked && !o.blocked && !o.blockedHere {
		o.blockedHere = true
		s.queue(wire.AppendMethod(nil, 0, &wire.ConnectionBlocked{Reason: "sidecar: no node serves"}))
	}
}

// unblock reverses block, unless the node has blocked the application since.
func (o *output) unblock(s *Session) {
	if o.blockedHere && !o.blocked {
		s.queue(wire.AppendMethod(nil, 0, &wire.ConnectionUnblocked{}))
	}
	o.blockedHere = false
	o.unstored = time.Time{}
}
