package v091

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

func (s *sender) delivered(e *session.Event, c *outChannel) {
	if e.NoAck && !c.leftOut && s.shared.gone.has(e.Channel) && endpoint.ReturnsUnsent(s.session()) {
		c.leftOut = true
		s.reports.LeaveOut(e.Channel)
	}
	if c.leftOut {
		return
	}
	parts, ok := s.content(e)
	if !ok {
		return
	}
	s.head.ConsumerTag = e.Name
	s.head.DeliveryTag = e.Tag
	s.head.Redelivered = e.Redelivered
	s.head.Exchange = s.record.Exchange
	s.head.RoutingKey = s.record.RoutingKey
	if !endpoint.OfStream(e.Tag) {
		s.delivering(e, c)
	}
	s.buf = wire.AppendMethod(s.buf, e.Channel, &s.head)
	s.traced.Add(e, &s.record)
	s.body(e.Channel, parts)
	if e.NoAck || e.Windowed {
		s.reports.Add(e, len(s.buf)+s.aheadBodies)
	}
}

// delivering records a queue's delivery that is about to be sent.
func (s *sender) delivering(e *session.Event, c *outChannel) {
	s.advance(e.Channel, c, e.Tag)
	c.sent = max(c.sent, e.Tag)
	if !e.NoAck {
		s.toSettle++
	}
	if s.readers.Any() {
		s.readers.Sent(e.Channel, e.Tag)
	}
}

func (s *sender) gotten(e *session.Event, c *outChannel) {
	if c.leftOut { // a report of this delivery would cover those that were left out
		return
	}
	parts, ok := s.content(e)
	if !ok {
		return
	}
	s.confirm(e.Channel)
	s.got = wire.BasicGetOk{
		DeliveryTag: e.Tag, Redelivered: e.Redelivered, MessageCount: e.Messages,
		Exchange: s.record.Exchange, RoutingKey: s.record.RoutingKey,
	}
	s.delivering(e, c)
	s.buf = wire.AppendMethod(s.buf, e.Channel, &s.got)
	s.traced.Add(e, &s.record)
	s.body(e.Channel, parts)
	if e.NoAck {
		s.reports.Add(e, len(s.buf)+s.aheadBodies)
	}
}

// returned sends basic.return for an unroutable message. It may overtake pending confirms of
// earlier messages. The message's own confirm is a later event, and so always follows it.
func (s *sender) returned(e *session.Event) {
	parts, ok := s.content(e)
	if !ok {
		return
	}
	s.buf = wire.AppendMethod(s.buf, e.Channel, &wire.BasicReturn{
		ReplyCode: wire.ReplyNoRoute, ReplyText: wire.ReplyName(wire.ReplyNoRoute),
		Exchange: s.record.Exchange, RoutingKey: s.record.RoutingKey,
	})
	s.body(e.Channel, parts)
}

// content reads a message into s.record. If that fails on an open channel, it closes the
// connection, so that the deliveries are requeued and do not stay in flight forever.
func (s *sender) content(e *session.Event) (parts [][]byte, ok bool) {
	if s.outgoing == nil {
		s.outgoing = new(outgoing)
	}
	record := e.Record
	var err error
	if record == nil || len(e.Parts) > 0 {
		record, parts, err = s.session().Content(e)
	}
	if err == nil {
		err = message.ParseRecord(record, &s.record)
	}
	if err == nil {
		parts = frontend.Render091(e, &s.record, parts, &s.traced, s.propertiesMax())
		if s.grant != nil && s.grant.KeepNumbers && e.Kind != core.EffectReturned {
			s.record.Properties = message.AddHeader(s.record.Properties, headerNumber, int64(e.Number))
		}
		return parts, true
	}
	if (s.shared.gone.has(e.Channel) || s.shared.failed.has(e.Channel)) && s.exact == nil {
		return nil, false
	}
	s.traced.Logger(s.log, e).Error("cannot read a message", "channel", e.Channel, "number", e.Number, "error", err)
	endpoint.ReadFailed(s.session(), err)
	s.shared.Closing.Store(true)
	text := fmt.Sprintf("cannot read message %d: see the node's log", e.Number)
	s.closeFor(&session.Error{Code: core.CodeInternalError, Text: text}, true)
	return nil, false
}

// propertiesMax returns the longest property list that fits into one frame, together with the
// class, weight, body size and a possible message-number header.
func (s *sender) propertiesMax() int {
	return int(s.shared.FrameMax.Load()) - wire.FrameOverhead - 12 - (len(headerNumber) + 10)
}

// body sends the content header and the body of s.record, split at the negotiated frame size.
func (s *sender) body(channel uint16, parts [][]byte) {
	s.buf = wire.AppendHeader(s.buf, channel, classBasic, s.record.BodySize, s.record.Properties)
	limit := int(s.shared.FrameMax.Load()) - wire.FrameOverhead
	if s.record.BodySize >= uncopiedFrameBytes && limit >= uncopiedFrameBytes && !s.wholeFrames {
		s.uncopied(channel, append(parts, s.record.Body), limit)
		return
	}
	for _, p := range parts {
		s.pieces(channel, p, limit)
	}
	s.pieces(channel, s.record.Body, limit)
}

func (s *sender) pieces(channel uint16, b []byte, limit int) {
	for len(b) > 0 {
		n := min(len(b), limit)
		s.buf = wire.AppendBody(s.buf, channel, b[:n])
		b = b[n:]
		s.room()
	}
}

// uncopiedFrameBytes is the frame size from which a payload is passed by reference instead of
// copied.
const uncopiedFrameBytes = 32 << 10

// uncopied queues a large body for writing without a copy, in frames of at most limit bytes.
func (s *sender) uncopied(channel uint16, parts [][]byte, limit int) {
	for _, b := range parts {
		for piece := range slices.Chunk(b, limit) {
			s.buf = wire.AppendAroundBody(s.buf, channel, len(piece))
			end := len(s.buf) - 1
			s.ahead = append(s.ahead, s.buf[s.aheadEnd:end], piece)
			s.aheadEnd = end
		}
		s.aheadBodies += len(b)
	}
	s.room()
}
