package core

import (
	"encoding/binary"
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/lineage"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A stream is a queue that keeps its messages after they are read. The state machine only counts
// them and divides them into segments, so they take no memory here. core/store writes them to files
// on each node (see Kept).

// segmentParts is the minimum number of segments into which a stream's age or size limit is
// divided, because retention deletes only entire segments.
const segmentParts = 8

// A segment is not closed for its size until it reaches one of these minimums, however small the
// limits. Each is a file on every node, and a file per message would stall the group.
const (
	segmentBytesMin  = 128 << 10
	segmentMillisMin = 1000
)

// segment is a run of a stream's messages.
type segment struct {
	First        uint64 // offset of its first message
	Bytes        uint64 // stored size of its messages
	Since, Until int64  // stamps of its first and last message, 0 where it has none
}

func (x *segment) code(c *codec.Coder) {
	c.U64(&x.First)
	c.U64(&x.Bytes)
	c.I64(&x.Since)
	c.I64(&x.Until)
}

// segmentRow is a closed segment of a stream.
type segmentRow struct {
	Vhost, Queue uint32
	Next         uint64 // offset after its last message; the next segment may start later
	segment
}

type closedSegment struct {
	meta
	segmentRow
}

func (x *closedSegment) key(dst []byte) []byte {
	return codec.Key(dst, tableSegment, uint64(x.Vhost), uint64(x.Queue), x.First)
}

func (x *segmentRow) code(c *codec.Coder) {
	c.U32(&x.Vhost)
	c.U32(&x.Queue)
	c.U64(&x.Next)
	x.segment.code(c)
}

type streamRow struct {
	Vhost, Queue uint32
	Next         uint64 // offset of the message that comes next
	Block        uint64 // offset of the first message of the last entry that appended any
	segment             // the open segment

	// Continued has Next at each recent promotion that made no jump, 8 bytes each. Lineage counts these as jumps.
	Continued string
	// Home is the Vhost that the stream had before its first move, or 0. Its messages keep their names by it.
	Home uint32
}

type streamState struct {
	meta
	streamRow
	queue  *queue
	timer  timer
	closed []*closedSegment // by offset
	bytes  uint64           // total size of all segments
	count  uint64           // messages in all segments
	entry  uint64           // index of the entry that appended the message at Block

	readers []nodeReaders // in no order

	positions []*position            // by name
	lingering []*position            // those with an Until, in no order
	named     map[string][]*consumer // the readers of each position, by number
}

func (s *streamState) key(dst []byte) []byte {
	return codec.Key(dst, tableStream, uint64(s.Vhost), uint64(s.Queue))
}

func (s *streamRow) code(c *codec.Coder) {
	c.U32(&s.Vhost)
	c.U32(&s.Queue)
	c.U64(&s.Next)
	c.U64(&s.Block)
	s.segment.code(c)
	if c.Tail(s.Continued != "" || s.Home != 0) {
		c.Text(&s.Continued)
	}
	if c.Tail(s.Home != 0) {
		c.U32(&s.Home)
	}
}

// openStream creates the stream state of a queue.
func (q *queue) openStream() {
	s := &streamState{streamRow: streamRow{Vhost: q.Vhost, Queue: q.ID}, queue: q, named: map[string][]*consumer{}}
	s.timer = timer{Table: tableStream, Vhost: q.Vhost, ID: uint64(q.ID), Owner: s}
	q.stream = s
}

// streamOf returns the stream that a row belongs to.
func (m *Machine) streamOf(c *codec.Coder, vhost, queue uint32) *streamState {
	v := m.vhostOf(c, vhost)
	if v == nil {
		return nil
	}
	if q := v.queue[queue]; q != nil && q.stream != nil {
		return q.stream
	}
	c.Fail("the row's stream is missing")
	return nil
}

func (m *Machine) loadStream(c *codec.Coder) {
	var row streamRow
	row.code(c)
	if s := m.streamOf(c, row.Vhost, row.Queue); s != nil {
		s.streamRow = row
		s.stored = true
		s.grow(row.Bytes)
		s.count += row.Next - row.First
	}
}

func (m *Machine) loadSegment(c *codec.Coder) {
	x := &closedSegment{meta: meta{stored: true}}
	x.code(c)
	if s := m.streamOf(c, x.Vhost, x.Queue); s != nil {
		s.closed = append(s.closed, x)
		s.grow(x.Bytes)
		s.count += x.Next - x.First
	}
}

// eachOfStream visits the rows of a queue that is a stream.
func (q *queue) eachOfStream(visit func(object)) {
	if q.stream != nil {
		visit(q.stream)
		visitAll(q.stream.closed, visit)
		visitAll(q.stream.positions, visit)
	}
}

// number returns the stream's id, which is unique in its group.
func (s *streamState) number() uint64 { return uint64(s.Vhost)<<32 | uint64(s.Queue) }

// oldest returns the stream's oldest segment.
func (s *streamState) oldest() *segment {
	if len(s.closed) > 0 {
		return &s.closed[0].segment
	}
	return &s.segment
}

// messages returns the number of ready messages, or of all messages in a stream.
func (q *queue) messages() int {
	if q.stream != nil {
		return int(q.stream.count)
	}
	return q.ready.Len()
}

// Kept is a change to a stream, which the store must apply to the stream's files.
type Kept struct {
	Stream uint64 // number of the stream in its group
	// Kind determines the meaning of Offset: the new message's for KeptMessage, the first remaining
	// message's for KeptFrom.
	Kind   KeptKind
	Offset uint64
	Begins bool  // a segment begins with the message
	Stamp  int64 // arrival time, Unix ms
	Content
}

// Streams visits each stream with the half-open ranges of its offsets, in order. There is at least
// one range, which may be empty.
func (m *View) Streams(visit func(stream uint64, runs [][2]uint64)) {
	for _, v := range m.vhosts {
		for q := range v.queues.all() {
			if q.stream != nil {
				visit(q.stream.number(), q.stream.runs())
			}
		}
	}
}

// StreamName returns the names of a stream and its vhost for display, or "" if the stream does not
// exist.
func (m *View) StreamName(stream uint64) string {
	for _, v := range m.vhosts {
		if q := v.queue[uint32(stream)]; q != nil && q.stream != nil && q.stream.number() == stream {
			return fmt.Sprintf("'%s' of vhost '%s'", q.Name, v.Name)
		}
	}
	return ""
}

func (s *streamState) runs() (list [][2]uint64) {
	for _, x := range s.closed {
		if n := len(list) - 1; n >= 0 && list[n][1] == x.First {
			list[n][1] = x.Next
			continue
		}
		list = append(list, [2]uint64{x.First, x.Next})
	}
	if n := len(list) - 1; n >= 0 && list[n][1] == s.First {
		list[n][1] = s.Next
		return list
	}
	return append(list, [2]uint64{s.First, s.Next})
}

// KeptKind is the kind of a change to a stream.
type KeptKind uint8

// The kinds of change to a stream.
const (
	KeptMessage KeptKind = iota // a message was appended
	KeptFrom                    // the messages before Offset were deleted
	KeptNone                    // the stream was deleted
)

// Kept returns the last entry's changes to streams, in order. The result is valid until the next
// Apply.
func (m *Machine) Kept() []Kept { return m.kept }

// keptMax limits the capacity of the list of stream changes that is reused between entries.
const keptMax = 4096

func (m *Machine) forgetKept() {
	clear(m.kept)
	if cap(m.kept) > keptMax {
		m.kept = nil
	}
	m.kept = m.kept[:0]
}

// keep adds a message to a stream, which takes over the reference to it.
func (m *Machine) keep(q *queue, r *ready.Ref) {
	s, stamp := q.stream, max(m.header.Stamp, 1)
	if s.Home != 0 { // the clock of its former group may have been ahead, and seeks by time need ordered stamps
		stamp = max(stamp, s.Until)
	}
	x := Kept{Stream: s.number(), Offset: s.Next, Stamp: stamp, Begins: s.full(stamp), Content: m.contentOf(q.vhost, r)}
	x.Extra = q.extraOf(r)
	m.kept = append(m.kept, x)
	if x.Begins {
		s.closeSegment(&m.context)
	}
	size := q.vhost.sizeOf(r)
	s.Bytes += size
	s.grow(size)
	m.dropContent(q.vhost, r)
	m.countKept(s, stamp)
	m.retain(s)
}

// keepCopied adds a message of a restore or a move, whose segment has its size already.
func (m *Machine) keepCopied(s *streamState, stamp int64, c Content) {
	m.kept = append(m.kept, Kept{Stream: s.number(), Offset: s.Next, Stamp: stamp, Begins: s.Next == s.First, Content: c})
	m.countKept(s, stamp)
}

// beginSegment opens an empty segment at an offset that is not before the next one.
func (s *streamState) beginSegment(cx *context, first uint64) {
	if s.Next > s.First {
		s.closeSegment(cx)
	}
	s.resize(&s.segment, 0)
	s.segment = segment{First: first}
	s.Next = first
}

func (s *streamState) resize(x *segment, bytes uint64) {
	s.shrink(x.Bytes)
	s.grow(bytes)
	x.Bytes = bytes
}

// countKept counts one more message in a stream's open segment, except for its size.
func (m *Machine) countKept(s *streamState, stamp int64) {
	if s.entry != m.index {
		s.entry = m.index
		s.Block = s.Next
	}
	if s.Since == 0 {
		s.Since = stamp
	}
	s.Next++
	s.Until = stamp
	s.count++
	m.steps += stepsCopy
	m.touch(s)
}

// jump advances a stream's next offset at a promotion, past any that the former primary may
// have assigned. Existing messages keep their offsets.
func (s *streamState) jump(cx *context) {
	if s.Next > s.First {
		s.closeSegment(cx)
	}
	s.Next += gapWide
	s.First = s.Next
	cx.touch(s)
}

// full reports whether the open segment should be closed.
func (s *streamState) full(stamp int64) bool {
	set, age := s.queue.set, stamp-s.Since
	big := int64(s.Bytes) >= set.SegmentBytes || (set.StreamBytes != none && int64(s.Bytes) >= set.StreamBytes/segmentParts)
	old := set.MaxAge != none && age >= set.MaxAge/segmentParts
	return s.Since != 0 && (old || (big && (s.Bytes >= segmentBytesMin || age >= segmentMillisMin)))
}

func (s *streamState) closeSegment(cx *context) {
	x := &closedSegment{segmentRow: segmentRow{s.Vhost, s.Queue, s.Next, s.segment}}
	s.closed = append(s.closed, x)
	s.segment = segment{First: s.Next}
	cx.touch(x)
}

// spent reports whether the oldest segment should be deleted, because all its messages are too old
// or the stream is too large. The open segment is never deleted for size.
func (s *streamState) spent(stamp int64) bool {
	set, x := s.queue.set, s.oldest()
	return (set.MaxAge != none && x.Until != 0 && x.Until+set.MaxAge <= stamp) || s.overfull()
}

func (s *streamState) grow(bytes uint64) {
	s.bytes += bytes
	s.queue.vhost.sizes.AddQueued(bytes)
}

func (s *streamState) shrink(bytes uint64) {
	s.bytes -= bytes
	s.queue.vhost.sizes.RemoveQueued(bytes)
}

func (s *streamState) overfull() bool {
	return s.queue.set.StreamBytes != none && int64(s.bytes) > s.queue.set.StreamBytes && len(s.closed) > 0
}

// retain deletes the segments that exceed the stream's age or size limit.
func (m *Machine) retain(s *streamState) {
	for s.spent(m.header.Stamp) {
		m.shorten(s, s.oldestEnd())
	}
}

// oldestEnd returns the offset after the last message of the oldest segment.
func (s *streamState) oldestEnd() uint64 {
	if len(s.closed) > 0 {
		return s.closed[0].Next
	}
	return s.Next
}

// shorten deletes the oldest segment's messages before an offset. If some stay, each is taken to have the average size.
func (m *Machine) shorten(s *streamState, before uint64) {
	x, end := *s.oldest(), s.oldestEnd()
	rest := segment{First: end}
	if before < end {
		rest = segment{before, x.Bytes - x.Bytes/(end-x.First)*(before-x.First), x.Since, x.Until}
	}
	s.shrink(x.Bytes - rest.Bytes)
	s.count -= rest.First - x.First
	if len(s.closed) == 0 {
		s.segment = rest
	} else {
		s.closed[0].gone = true
		m.touch(s.closed[0])
		if before < end { // the first offset is part of the row's key
			s.closed[0] = &closedSegment{segmentRow: segmentRow{s.Vhost, s.Queue, end, rest}}
			m.touch(s.closed[0])
		} else {
			s.closed[0], s.closed = nil, s.closed[1:]
		}
	}
	m.touch(s)
	m.kept = append(m.kept, Kept{Stream: s.number(), Kind: KeptFrom, Offset: s.oldest().First})
}

// dropBefore deletes the messages before an offset, which must not be beyond the stream's end.
func (m *Machine) dropBefore(s *streamState, offset uint64) {
	for s.oldest().First < offset {
		m.shorten(s, offset)
	}
}

func (m *Machine) applyStreamTruncate(x *entry.StreamTruncate) {
	h := m.channelOf(&x.Ref)
	if h == nil || !m.has(feature.Erasure) {
		return
	}
	q, code, text := h.find(x.Name)
	if code == CodeOK && q.stream == nil {
		code, text = CodePreconditionFailed, "only a stream can be truncated: "+q.vhost.named("queue", q.Name)
	} else if code == CodeOK && x.Before > q.stream.Next {
		code, text = CodePreconditionFailed, fmt.Sprintf("offset %d is beyond the stream's end, which is %d", x.Before, q.stream.Next)
	}
	if code != CodeOK {
		m.refuse(h, x.Kind(), code, text)
		return
	}
	had := q.messages()
	m.dropBefore(q.stream, x.Before)
	m.replyNamed(h, x.Kind(), false, q.Name, had-q.messages(), 0)
}

// StreamSince returns a stream's number, and an offset at or before its first message from a time on. It reports
// whether there is such a message. Without one, the offset is the stream's end.
func (m *View) StreamSince(vhost, queue string, stamp int64) (stream, offset uint64, found bool) {
	v := m.vhost[vhost]
	if v == nil || v.queueByName[queue] == nil || v.queueByName[queue].stream == nil {
		return 0, 0, false
	}
	s := v.queueByName[queue].stream
	offset = s.placeAt(stamp).Offset
	return s.number(), offset, offset < s.Next
}

func (s *streamState) timing() *timer { return &s.timer }

func (s *streamState) deadline() int64 {
	x, turn := s.oldest(), s.lingerEnd()
	switch {
	case s.overfull():
		return 1
	case s.queue.set.MaxAge != none && x.Until != 0 && (turn == 0 || x.Until+s.queue.set.MaxAge < turn):
		return x.Until + s.queue.set.MaxAge
	}
	return turn
}

func (s *streamState) due(m *Machine) {
	m.retain(s)
	s.endLingering(&m.context)
}

// endStream ends the stream of a queue that is deleted.
func (m *Machine) endStream(q *queue) {
	q.eachOfStream(func(o object) {
		o.state().gone = true
		m.touch(o)
	})
	m.kept = append(m.kept, Kept{Stream: q.stream.number(), Kind: KeptNone})
}

// beginStream sets a new stream's first offset from x-stream-initial-offset.
func (q *queue) beginStream(cx *context) {
	if n, ok := settings.Integer(q.Arguments, settings.ArgumentInitial); ok {
		s := q.stream
		s.Next = uint64(n)
		s.Block = uint64(n)
		s.First = uint64(n)
	}
	cx.touch(q.stream)
}

// StreamVhost returns the vhost of a stream (Kept.Stream), or "" if that vhost is gone.
func (m *View) StreamVhost(stream uint64) string {
	for _, v := range m.vhosts {
		if uint64(v.Vhost) == stream>>32 {
			return v.Name
		}
	}
	return ""
}

// continueStream records a promotion that keeps a stream's offsets. Its messages would otherwise get new names, and a
// shovel would deliver some of them twice.
func (s *streamState) continueStream(cx *context) {
	all := binary.BigEndian.AppendUint64([]byte(s.Continued), s.Next)
	s.Continued = string(all[max(len(all)-lineage.ContinuedBytes, 0):])
	cx.touch(s)
}
