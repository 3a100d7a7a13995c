package core

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
)

// A reader is a consumer of a stream. The state machine fixes its start, and its node then reads
// the files directly, within the client's credit. Only its progress is logged, periodically.

// unsettledMax is how many deliveries a reader without a prefetch may have unsettled: its node
// keeps a note of each.
const unsettledMax = 1<<16 - 1

// checkReader refuses consumer options that a stream does not support.
func (q *queue) checkReader(cx *context, h *channel, x *entry.Consume) (Code, string) {
	what := q.vhost.named("queue", q.Name)
	switch {
	case h.Granted > 0: // AMQP 1.0 credit limits the deliveries instead of a prefetch
	case h.Prefetch == 0:
		return CodePreconditionFailed, "consumer prefetch count is not set for stream " + what
	case x.NoAck:
		return CodeNotImplemented, "automatic acknowledgement not supported by stream " + what
	case h.Limit != 0:
		return CodeNotImplemented, what + " does not support global qos"
	}
	t := message.TableOf(x.Arguments)
	if _, ok := t.Get(settings.ArgumentPriority); ok {
		return CodePreconditionFailed,
			fmt.Sprintf("invalid arg '%s' for %s of queue type rabbit_stream_queue", settings.ArgumentPriority, what)
	}
	if _, wrong := q.stream.place(t, 0); wrong != "" {
		return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", positions.ArgumentOffset, what, wrong)
	}
	choice, _ := q.stream.choosePosition(cx, h, x.Arguments, x.Tag)
	return q.stream.refuseName(choice.Slot.Name(h.session.Key, x.Arguments, x.Tag))
}

// place returns the start that a consumer's x-stream-offset selects, or an error text.
func (s *streamState) place(t message.Table, stamp int64) (p positions.Place, wrong string) {
	first := s.oldest().First
	value, ok := t.Get(positions.ArgumentOffset)
	if !ok {
		return positions.Place{Offset: s.Next}, ""
	}
	switch x := value.(type) {
	case message.Timestamp:
		return s.placeAt(int64(x) * 1000), ""
	case string:
		switch x {
		case "first":
			return positions.Place{Offset: first}, ""
		case "last":
			return positions.Place{Offset: max(s.Block, first)}, ""
		case "next":
			return positions.Place{Offset: s.Next}, ""
		}
		age, ok := settings.ParseAge(x)
		if !ok {
			return p, "invalid_max_age"
		}
		return s.placeAt(max(stamp-age, 0)), ""
	}
	n, ok := message.Integer(value)
	switch {
	case !ok:
		return p, settings.Unacceptable(value)
	case n < 0:
		return positions.Place{Offset: s.fromEnd(uint64(-n))}, ""
	}
	return positions.Place{Offset: min(uint64(max(n, int64(first))), s.Next)}, ""
}

// fromEnd returns the offset of the nth message from the end, or of the first if there are fewer.
func (s *streamState) fromEnd(n uint64) uint64 {
	x, next := s.segment, s.Next
	for i := len(s.closed) - 1; next-x.First < n && i >= 0; i-- {
		n -= next - x.First
		x, next = s.closed[i].segment, s.closed[i].Next
	}
	return next - min(n, next-x.First)
}

// placeAt returns the start for reading the messages that arrived at or after stamp.
func (s *streamState) placeAt(stamp int64) positions.Place {
	at, _ := slices.BinarySearchFunc(s.closed, stamp, func(x *closedSegment, stamp int64) int { return cmp.Compare(x.Until, stamp) })
	switch {
	case at < len(s.closed):
		return positions.Place{Offset: s.closed[at].First, NotBefore: stamp}
	case s.Until >= stamp:
		return positions.Place{Offset: s.First, NotBefore: stamp}
	}
	return positions.Place{Offset: s.Next}
}

// progress is a stream consumer's stored position.
type progress struct {
	Reads           bool
	positions.Place // where the consumer resumes
}

// code encodes or decodes a consumer's position in a stream. It writes nothing for other consumers,
// unless more fields follow.
func (p *progress) code(c *codec.Coder, more bool) {
	if !c.Tail(more || *p != progress{}) {
		return
	}
	p.Reads = p.Reads || !c.Encoding
	c.U64(&p.Offset)
	c.I64(&p.NotBefore)
}

// sameOffset reports whether two consumes have the same x-stream-offset. A reconnecting client
// repeats its original request, but means to continue where it stopped.
func sameOffset(earlier, now []byte) bool {
	a, _ := message.TableOf(earlier).Get(positions.ArgumentOffset)
	b, _ := message.TableOf(now).Get(positions.ArgumentOffset)
	return a == b
}

// beginReading sends a stream consumer's start to its node. A resumed consumer starts at its stored
// position.
func (c *consumer) beginReading(cx *context) *Effect {
	s := c.queue.stream
	if !c.Reads {
		c.Reads = true
		c.Place, _ = s.place(message.TableOf(c.Arguments), cx.header.Stamp)
		c.takeBookmark(cx)
	}
	if c.Position == positions.None {
		c.takePosition(cx)
	}
	return c.tellReading(cx)
}

// start returns the place of a reader, and reports whether it has the turn there.
func (c *consumer) start() (_ positions.Place, active bool) {
	if p := c.queue.stream.position(c.positionName()); p != nil {
		return p.Place, p.Active == c.Number
	}
	return c.Place, true
}

// tellReading makes a reader's node begin anew at the reader's place.
func (c *consumer) tellReading(cx *context) *Effect {
	at, active := c.start()
	if !active {
		at = positions.Place{Offset: NoTurn}
	}
	e := c.channel.session.emit(cx, EffectReading, c.Channel)
	if e != nil {
		e.Name = c.Tag
		e.Tag = c.queue.stream.number()
		e.Number = at.Offset
		e.Request = uint64(at.NotBefore)
		if e.Active = active && c.Position == positions.Chosen; e.Active {
			e.Messages = c.Number
			e.Consumers = uint32(min(max(cx.header.timeoutOf(c.queue, c), 0), math.MaxUint32))
		}
		e.Count = cmp.Or(c.Limit, unsettledMax)
		e.Record = c.Arguments
		e.Incarnation = uint64(cx.header.Stamp)
		e.NoAck = c.NoAck
		e.Text = c.queue.Name
	}
	return e
}

// applyProgress records a stream consumer's position, which never decreases.
func (m *Machine) applyProgress(x *entry.Progress) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	switch c := h.byTag[x.Tag]; {
	case c == nil || !c.Reads:
	case c.Position != positions.None:
		if p := c.queue.stream.heldBy(c, 0); p != nil {
			c.queue.stream.advance(&m.context, p, x.Offset)
		}
	case x.Offset > c.Offset:
		c.Place = positions.Place{Offset: min(x.Offset, c.queue.stream.Next)}
		m.touch(c)
	}
}

// endReading notifies a stream consumer's node that the consumer has ended.
func (c *consumer) endReading(cx *context) {
	if e := c.channel.session.emit(cx, EffectReading, c.Channel); e != nil {
		e.Name = c.Tag
	}
}

// StreamPlace returns a stream's number (Kept.Stream), and the offset of the message that has
// `before` messages ahead of it. It returns zeros if the queue is not a stream.
func (m *View) StreamPlace(vhost, queue string, before int) (stream, offset uint64) {
	v := m.vhost[vhost]
	if v == nil || v.queueByName[queue] == nil || v.queueByName[queue].stream == nil {
		return 0, 0
	}
	s := v.queueByName[queue].stream
	return s.number(), s.fromEnd(s.count - min(uint64(before), s.count))
}

// nodeReaders is the number of a stream's consumers at one node; 0 is no node. A stream keeps these
// counts, so that a listing need not visit its consumers.
type nodeReaders struct {
	node  uint64
	count int
}

// countReader adds n to a stream's count of consumers at this consumer's node. It does nothing for
// other queues.
func (c *consumer) countReader(n int) {
	s := c.queue.stream
	if s == nil || c.gone {
		return
	}
	node := c.channel.session.Node
	if node != 0 && c.channel.session.named() {
		c.queue.vhost.namedReaders += n
	}
	at := slices.IndexFunc(s.readers, func(x nodeReaders) bool { return x.node == node })
	if at < 0 {
		at = len(s.readers)
		s.readers = append(s.readers, nodeReaders{node: node})
	}
	s.readers[at].count += n
	if s.readers[at].count == 0 {
		s.readers = slices.Delete(s.readers, at, at+1)
	}
}

// setNode changes the node of a named session, and updates the streams' counts of consumers per
// node. The work is bounded, because such a session's consumers are limited.
func (s *session) setNode(node uint64) {
	s.countReaders(-1)
	s.Node = node
	s.countReaders(1)
}

func (s *session) countReaders(n int) {
	for _, h := range s.channels {
		for _, c := range h.consumers {
			c.countReader(n)
		}
	}
}
