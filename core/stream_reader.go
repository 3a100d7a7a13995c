package core

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// A reader is a consumer of a stream. The machine says where it begins; from there on its node
// reads the files by itself, as far as the client's credit goes. What comes into the log of that is
// now and then how far it has come: a named session's reader goes on from there.

// argumentOffset says where a reader begins.
const argumentOffset = "x-stream-offset"

// unsettledMax is how many deliveries a reader without a prefetch may have unsettled: its node
// keeps a note of each.
const unsettledMax = 1<<16 - 1

// checkReader refuses what a reader cannot have.
func (q *queue) checkReader(h *channel, x *entry.Consume) (Code, string) {
	what := q.vhost.named("queue", q.Name)
	switch {
	case h.Granted > 0: // its client grants credit, which bounds what it is sent
	case h.Prefetch == 0:
		return CodePreconditionFailed, "consumer prefetch count is not set for stream " + what
	case x.NoAck:
		return CodeNotImplemented, "automatic acknowledgement not supported by stream " + what
	case h.Limit != 0:
		return CodeNotImplemented, what + " does not support global qos"
	}
	t := tableOf(x.Arguments)
	if _, ok := t.Get(argumentPriority); ok {
		return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s of queue type rabbit_stream_queue", argumentPriority, what)
	}
	if _, wrong := q.stream.place(t, 0); wrong != "" {
		return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", argumentOffset, what, wrong)
	}
	return CodeOK, ""
}

// place is where a reader begins: with the message of an offset, or the first behind it that came
// in time.
type place struct {
	Offset    uint64
	NotBefore int64 // Unix ms, 0 for any
}

// place says where a reader with such arguments begins, or what is wrong with them.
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
		age, ok := parseAge(x)
		if !ok {
			return p, "invalid_max_age"
		}
		return s.placeAt(max(stamp-age, 0)), ""
	}
	n, ok := message.Integer(value)
	switch {
	case !ok:
		return p, unacceptable(value)
	case n < 0:
		return place{Offset: s.fromEnd(uint64(-n))}, ""
	}
	return place{Offset: min(uint64(max(n, int64(first))), s.Next)}, ""
}

// fromEnd is the offset of the message behind which there are n-1 more, or of the first.
func (s *streamState) fromEnd(n uint64) uint64 {
	x, next := s.segment, s.Next
	for i := len(s.closed) - 1; next-x.First < n && i >= 0; i-- {
		n -= next - x.First
		x, next = s.closed[i].segment, s.closed[i].Next
	}
	return next - min(n, next-x.First)
}

// placeAt is the place of the first message that came at a time or later.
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

// ageUnits are the units of an age, in milliseconds.
var ageUnits = map[string]int64{"Y": 365 * 24 * 3600e3, "M": 30 * 24 * 3600e3, "D": 24 * 3600e3, "h": 3600e3, "m": 60e3, "s": 1e3}

// parseAge reads an age such as 7D, in milliseconds. None is longer than a hundred years.
func parseAge(text string) (int64, bool) {
	if text == "" {
		return 0, false
	}
	n, err := strconv.ParseUint(text[:len(text)-1], 10, 63)
	unit := ageUnits[text[len(text)-1:]]
	if err != nil || n == 0 || unit == 0 {
		return 0, false
	}
	limit := 100 * ageUnits["Y"]
	return int64(min(n, uint64(limit/unit))) * unit, true
}

// progress is how far a reader has come.
type progress struct {
	Reads bool
	place // with which it goes on
}

// code writes nothing for other consumers.
func (p *progress) code(c *rowCoder) {
	if c.encoding && *p == (progress{}) || !c.encoding && len(c.buf) == 0 {
		return
	}
	p.Reads = true
	c.u64(&p.Offset)
	c.i64(&p.NotBefore)
}

// sameOffset says whether a consumer asks for the place that an earlier one has asked for: a client
// that comes back repeats itself, and wants to go on.
func sameOffset(earlier, now []byte) bool {
	a, _ := tableOf(earlier).Get(argumentOffset)
	b, _ := tableOf(now).Get(argumentOffset)
	return a == b
}

// beginReading tells a reader's node where it begins: where it had come to, if it was there before.
func (m *Machine) beginReading(c *consumer) {
	s := c.queue.stream
	if !c.Reads {
		c.Reads = true
		c.place, _ = s.place(tableOf(c.Arguments), m.header.Stamp)
	}
	if e := m.emit(c.channel.session, EffectReading, c.Channel); e != nil {
		e.Name, e.Tag, e.Number, e.Request, e.Count = c.Tag, s.number(), c.Offset, uint64(c.NotBefore), cmp.Or(c.Limit, unsettledMax)
		e.Record = c.Arguments
		e.Incarnation = uint64(m.header.Stamp)
		e.NoAck = c.NoAck
		e.Text = c.queue.Name
	}
}

// applyProgress notes how far a reader has come. It never goes back.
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

// endReading tells it that the reader is no more.
func (m *Machine) endReading(c *consumer) {
	if e := m.emit(c.channel.session, EffectReading, c.Channel); e != nil {
		e.Name = c.Tag
	}
}

// StreamPlace answers the number of a stream (Kept.Stream), and the offset of the message that has
// so many before it; zeros for what is no stream.
func (m *Machine) StreamPlace(vhost, queue string, before int) (stream, offset uint64) {
	v := m.vhost[vhost]
	if v == nil || v.queueByName[queue] == nil || v.queueByName[queue].stream == nil {
		return 0, 0
	}
	s := v.queueByName[queue].stream
	return s.number(), s.fromEnd(s.count - min(uint64(before), s.count))
}
