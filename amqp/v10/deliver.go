package v10

import (
	"encoding/binary"
	"slices"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// performativeBytes is an upper bound on the size of a frame header and a transfer performative.
const performativeBytes = 64

// outgoing is a message on its way to a client.
type outgoing struct {
	link    *outLink
	event   session.Event
	id      uint32
	pieces  [][]byte
	begun   bool
	settled bool
	resumed bool // the client's unsettled map lists this delivery
	waits   int  // its share of sender.begun

	store [4][]byte // backing array of pieces
}

// headKept is the largest buffer of encoded sections that is reused for the next message.
const headKept = 4 << 10

// pop removes and returns the first delivery or flow reply in the session's send queue.
func (x *outSession) pop() (h held) {
	h, x.waiting[x.first] = x.waiting[x.first], h
	x.first++
	switch {
	case x.first == len(x.waiting):
		x.waiting = x.waiting[:0]
		x.first = 0
		if cap(x.waiting) > 1024 {
			x.waiting = nil
		}
	case x.first >= 1024 && 2*x.first >= len(x.waiting): // compacts a queue that never becomes empty
		x.waiting = slices.Delete(x.waiting, 0, x.first)
		x.first = 0
	}
	return h
}

// pump sends a session's queued deliveries and flow replies, as far as the client's incoming window
// allows.
func (s *sender) pump(x *outSession) {
	for {
		o := &x.current
		if o.link == nil && !s.next(x) {
			return
		}
		for o.pieces != nil {
			if x.window <= 0 {
				s.begun += len(o.event.Record) - o.waits
				o.waits = len(o.event.Record)
				return
			}
			s.transferFrame(x, o)
			s.room()
		}
		l := o.link
		o.link = nil
		s.begun -= o.waits
		s.sent(l, &o.event)
		*o = outgoing{}
	}
}

// sent records that a message's last frame has been encoded.
func (s *sender) sent(l *outLink, e *session.Event) {
	switch {
	case l.stream != nil:
		l.stream.sent()
	case l.browsing != nil:
		l.browsing.given++
		l.browsing.advance()
	case e.Kind == core.EffectDelivered:
		if e.NoAck || e.Windowed {
			s.reports.Add(e, len(s.buf))
		}
		if l.acknowledges {
			s.acknowledge(l.link, e.Tag)
		}
	}
}

// frameRoom returns how much of a message goes into one frame.
func (s *sender) frameRoom() int { return int(s.shared.FrameMax.Load()) - performativeBytes }

// next starts the session's first waiting message, and reports whether there is one to send.
func (s *sender) next(x *outSession) bool {
	for x.first < len(x.waiting) && !s.closed {
		if h := &x.waiting[x.first]; h.question == nil && x.window <= 0 && !h.link.ended {
			return false
		}
		h := x.pop()
		s.letGo(&h)
		if h.link.ended {
			continue
		}
		if h.question != nil {
			if h.Kind == core.EffectTimedOut {
				s.tellReleased(h.link)
			} else {
				s.credited(h.link, h.question, &h.Event)
			}
			continue
		}
		if s.discards(h.link, &h.Event) {
			continue
		}
		if h.Kind == core.EffectBrowsed {
			if h.link.browsing.turn() {
				return true
			}
		} else if s.start(x, h.link, &h.Event) {
			return true
		}
	}
	return false
}

// discards reports whether a delivery returns to its queue unsent, because the client has detached its link.
func (s *sender) discards(l *outLink, e *session.Event) bool {
	return l.end != nil && e.NoAck && e.Kind == core.EffectDelivered && l.stream == nil && endpoint.ReturnsUnsent(s.get())
}

// start makes delivery e the message that the session is sending. It returns false if the message
// is unreadable or too large.
func (s *sender) start(x *outSession, l *outLink, e *session.Event) bool {
	o := &x.current
	o.event = *e
	o.resumed = e.Resent && l.holds[e.Tag]
	if o.pieces = append(o.store[:0], e.Record); e.Kind == core.EffectDelivered && !s.content(o, &l.last) {
		return false
	}
	if !s.fits(l, o.pieces) {
		*o = outgoing{}
		return false
	}
	o.id = l.number(e)
	o.link = l
	o.settled = e.NoAck || l.acknowledges
	return true
}

// number counts a delivery and gives it its id, before the client can settle it.
func (l *outLink) number(e *session.Event) uint32 {
	channel, tag := e.Channel, e.Tag
	l.count++
	if e.NoAck || l.acknowledges {
		channel = 0
	} else if l.browses {
		tag = browsedTag
	}
	return l.session.deliveries.add(channel, tag)
}

// content encodes a message for the client, into o.pieces. If the message cannot be read, it closes
// the connection, so that the deliveries are requeued and do not stay in flight forever.
func (s *sender) content(o *outgoing, last *outSectionCache) (ok bool) {
	e := &o.event
	record := e.Record
	parts := [][]byte(nil)
	err := error(nil)
	if record == nil || len(e.Parts) > 0 {
		record, parts, err = s.get().Content(e)
	}
	if body, ok := last.body(e, record); ok && err == nil && parts == nil {
		o.pieces = append(o.store[:0], last.head, body)
		return true
	}
	if err == nil {
		err = message.ParseRecord(record, &s.record)
	}
	if err != nil {
		s.traced.Logger(s.log, e).Error("cannot read a message", "channel", e.Channel, "number", e.Number, "error", err)
		endpoint.ReadFailed(s.get(), err)
		s.shared.Closing.Store(true)
		s.notice(closeNotice{&wire.Close{Error: encoded(refuse(internalError, "cannot read message %d: see the node's log", e.Number))}})
		return false
	}
	last.learn(e, record, &s.record)
	if s.remote == nil {
		core.Render(&s.record, e.Extra)
	}
	s.traced.Add(e, &s.record)
	d := convert.Delivery{First: !e.Redelivered, Read: endpoint.OfStream(e.Tag), ReceivedTime: s.receivedTime}
	if e.Extra != nil {
		d.Failed = e.Extra.Failed + e.Extra.EarlierFailures
		d.Remarks = e.Extra.Remarks
		d.First = d.First && !e.Extra.Moved // a dead letter does not count as first acquired
	}
	if e.Resent && !o.resumed {
		d.Failed = max(d.Failed, 1) // JMS derives its redelivered flag from the count, which may include this loss already
	}
	if own := s.traced.Context(e, &s.record); own != "" {
		d.Remarks = frontend.InjectContext(&s.record, d.Remarks, own)
	}
	if cap(last.head) > headKept {
		last.head = nil
	}
	last.head = convert.Sections(last.head[:0], &s.record, parts, d)
	o.pieces = append(append(append(o.store[:0], last.head), parts...), s.record.Body)
	return true
}

// transferFrame sends as much of a message as goes into one frame.
func (s *sender) transferFrame(x *outSession, o *outgoing) {
	room, size := s.frameRoom(), 0
	for _, p := range o.pieces {
		size += len(p)
	}
	t := &s.transfer
	*t = wire.Transfer{Handle: o.link.handle, Settled: o.settled, More: size > room}
	if !o.begun {
		binary.BigEndian.PutUint64(s.tag[:], o.event.Tag)
		t.DeliveryID, t.DeliveryTag, t.MessageFormat = wire.Some(o.id), s.tag[:], wire.Some(0)
		if o.resumed {
			// A resumed delivery is resent from its first byte.
			t.Resume = true
			t.State = partial
		}
	}
	o.begun = true
	dst, at := wire.BeginFrame(s.buf, wire.TypeAMQP, x.channel)
	dst = wire.Append(dst, t)
	for room > 0 && len(o.pieces) > 0 {
		n := min(room, len(o.pieces[0]))
		dst = append(dst, o.pieces[0][:n]...)
		room -= n
		if o.pieces[0] = o.pieces[0][n:]; len(o.pieces[0]) == 0 {
			o.pieces = o.pieces[1:]
		}
	}
	if !t.More {
		o.pieces = nil
	}
	s.buf = wire.FinishFrame(dst, at, 0)
	x.next++
	x.window--
}
