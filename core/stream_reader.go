package core

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
)

// A reader is a consumer of a stream. The state machine fixes its start, and its node then reads
// the files directly, within the client's credit. Only its position is logged, periodically, so
// that a named session's reader can resume there.

// argumentOffset says where a reader begins.
const argumentOffset = "x-stream-offset"

// unsettledMax is how many deliveries a reader without a prefetch may have unsettled: its node
// keeps a note of each.
const unsettledMax = 1<<16 - 1

// checkReader refuses consumer options that a stream does not support.
func (q *queue) checkReader(h *channel, x *entry.Consume) (Code, string) {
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
		return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", argumentOffset, what, wrong)
	}
	return CodeOK, ""
}

// place is a stream consumer's start: the first message at or after Offset that did not arrive
// before NotBefore.
type place struct {
	Offset    uint64
	NotBefore int64 // Unix ms, 0 for any
}

// place returns the start that a consumer's x-stream-offset selects, or an error text.
func (s *streamState) place(t message.Table, stamp int64) (p place, wrong string) {
	first := s.oldest().First
	value, ok := t.Get(argumentOffset)
	if !ok {
		return place{Offset: s.Next}, ""
	}
	switch x := value.(type) {
	case message.Timestamp:
		return s.placeAt(int64(x) * 1000), ""
	case string:
		switch x {
		case "first":
			return place{Offset: first}, ""
		case "last":
			return place{Offset: max(s.Block, first)}, ""
		case "next":
			return place{Offset: s.Next}, ""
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
		return place{Offset: s.fromEnd(uint64(-n))}, ""
	}
	return place{Offset: min(uint64(max(n, int64(first))), s.Next)}, ""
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
func (s *streamState) placeAt(stamp int64) place {
	at, _ := slices.BinarySearchFunc(s.closed, stamp, func(x *closedSegment, stamp int64) int { return cmp.Compare(x.Until, stamp) })
	switch {
	case at < len(s.closed):
		return place{s.closed[at].First, stamp}
	case s.Until >= stamp:
		return place{s.First, stamp}
	}
	return place{Offset: s.Next}
}

// progress is a stream consumer's stored position.
type progress struct {
	Reads bool
	place // where the consumer resumes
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
	a, _ := message.TableOf(earlier).Get(argumentOffset)
	b, _ := message.TableOf(now).Get(argumentOffset)
	return a == b
}

// beginReading sends a stream consumer's start to its node. A resumed consumer starts at its stored
// position.
func (c *consumer) beginReading(cx *context) *Effect {
	s := c.queue.stream
	if !c.Reads {
		c.Reads = true
		c.place, _ = s.place(message.TableOf(c.Arguments), cx.header.Stamp)
		c.takeBookmark(cx)
	}
	e := c.channel.session.emit(cx, EffectReading, c.Channel)
	if e != nil {
		e.Name = c.Tag
		e.Tag = s.number()
		e.Number = c.Offset
		e.Request = uint64(c.NotBefore)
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
	if c := h.byTag[x.Tag]; c != nil && c.Reads && x.Offset > c.Offset {
		c.place = place{Offset: min(x.Offset, c.queue.stream.Next)}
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
