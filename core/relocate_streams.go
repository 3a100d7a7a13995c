package core

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/internal/streamcopy"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The messages of a moving vhost's streams arrive before its state. Each stream is then a queue with its id, no limits
// and a name that no client can choose. It gets its own row with the other queues.

func arrivingName(queue uint32) string { return "\n" + strconv.Itoa(int(queue)) }

// awaitsRow reports whether a queue is a stream that the origin's state has not named.
func (q *queue) awaitsRow() bool { return q.stream != nil && q.Name == arrivingName(q.ID) }

// StreamEnds lists the streams of a copy, by queue id.
func (m *View) StreamEnds(k entry.CopyKey) (list []streamcopy.End) {
	if v := m.copyBy(k); v != nil && m.has(feature.StreamPositions) {
		for q := range v.queues.all() {
			if q.stream != nil {
				list = append(list, streamcopy.End{Queue: q.ID, Next: q.stream.Next})
			}
		}
	}
	return list
}

// StreamSegment returns the first segment of a copy's stream that ends after an offset, or else the open one.
func (m *View) StreamSegment(k entry.CopyKey, from streamcopy.End) (x streamcopy.Segment) {
	v := m.copyBy(k)
	if v == nil {
		return x
	}
	x.Staged = v.Staged
	if q := v.queue[from.Queue]; q != nil && q.stream != nil {
		s := q.stream
		found := segmentRow{Next: s.Next, segment: s.segment}
		at, _ := slices.BinarySearchFunc(s.closed, from.Next, func(c *closedSegment, n uint64) int { return cmp.Compare(c.Next-1, n) })
		if at < len(s.closed) {
			found = s.closed[at].segmentRow
		}
		x.Stream, x.Name, x.Floor = s.number(), q.Name, s.oldest().First
		x.First, x.Next, x.Bytes = found.First, found.Next, found.Bytes
	}
	return x
}

// streamPart adds messages until its share of the work budget is spent, and the proposer sends the others again.
func (in *importer) streamPart() {
	var x streamcopy.Part
	x.Code(&in.Coder)
	m, v := in.m, in.v
	if !in.need(m.has(feature.StreamPositions)) || x.Staged != v.Staged {
		return
	}
	v.Staged++
	m.steps += stepsObject
	q := v.queue[x.Queue]
	if q == nil {
		arguments := message.AppendTable(nil, message.Table{{Key: settings.ArgumentQueueType, Value: settings.TypeStream}})
		q = in.addQueue(queueRow{Vhost: v.Vhost, ID: x.Queue, Name: arrivingName(x.Queue), Durable: true, Arguments: arguments})
		v.Queues = max(v.Queues, q.ID)
		m.touch(q)
	}
	s := q.stream
	if !in.need(s != nil) {
		return
	}
	m.touch(s)
	if x.Gone {
		m.deleteQueue(q)
		return
	}
	m.dropBefore(s, min(x.Floor, s.Next))
	if x.First > s.First && in.need(x.First >= s.Next) {
		s.beginSegment(&m.context, x.First)
	}
	limit := m.steps + m.budget.slice/2
	for _, y := range x.Messages {
		if !in.need(y.Offset == s.Next) || !in.locate(y.Pieces) {
			return
		}
		s.resize(&s.segment, x.Bytes)
		loc := in.end - message.Loc(y.After+len(y.Content))
		m.keepCopied(s, y.Stamp, Content{Loc: loc, Size: uint32(len(y.Content)), Record: y.Content, Parts: y.Pieces})
		v.Staged += uint64(len(y.Content))
		m.steps += stepsDecode + len(y.Content)/rowBytes
		if m.steps >= limit {
			return
		}
	}
}

// addQueue adds a queue among the streams that have arrived before it, or gives one of them its row.
func (in *importer) addQueue(row queueRow) *queue {
	v := in.v
	policies := v.chosenBefore(subject{}, row.chosenRow, false)
	if q := v.queue[row.ID]; q != nil && q.stream != nil {
		delete(v.queueByName, q.Name)
		v.router.Unname(q.Name)
		v.countQueue(q, -1)
		q.queueRow, q.chosen, q.set = row, policies, nil
		v.configure(q)
		v.indexQueue(q)
		return q
	}
	at, _ := searchQueue(v.queues.list, row.ID)
	q := v.addQueue(row, policies)
	last := len(v.queues.list) - 1
	in.m.steps += (last - at) / pointersMoved
	v.queues.list = slices.Insert(v.queues.list[:last], at, q)
	return q
}

// stream exports what may have changed in a stream without a new message.
func (e *exporter) stream(s *streamState) {
	row := s.streamRow
	row.Home = cmp.Or(row.Home, row.Vhost)
	e.row(&row)
	e.row(s.oldest())
	e.U64(&s.count)
}

// stream fails the import unless the stream has exactly the messages of its origin.
func (in *importer) stream(s *streamState) {
	var row streamRow
	var oldest segment
	var count uint64
	in.row(&row)
	in.row(&oldest)
	in.U64(&count)
	if !in.need(oldest.First <= s.Next) {
		return
	}
	in.m.dropBefore(s, oldest.First)
	if !in.need(s.oldest().First == oldest.First && s.First == row.First && s.Next == row.Next && s.count == count) {
		return
	}
	s.resize(s.oldest(), oldest.Bytes)
	*s.oldest() = oldest
	s.resize(&s.segment, row.Bytes)
	row.Vhost = s.Vhost
	s.streamRow = row
	visitAll(s.closed[:min(len(s.closed), 1)], in.m.touch)
}

// position exports a position. It follows its queue, because a consumer's position must exist.
func (e *exporter) position(p *position) {
	e.Buf = append(e.Buf, sectionOfPositions)
	e.steps += stepsObject + positions.Max/pointersMoved
	e.row(p)
}

func (in *importer) position() {
	p := &position{}
	in.row(p)
	if q := in.v.queue[p.Queue]; in.need(q != nil && q.stream != nil) {
		p.Vhost = q.Vhost
		q.stream.addPosition(p)
		in.m.touch(p)
		in.m.touch(q.stream)
	}
}
