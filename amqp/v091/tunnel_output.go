package v091

import (
	"fmt"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/internal/tunnel"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// tunnelEvent is event for a tunnel.
func (s *sender) tunnelEvent(e *session.Event) {
	c, x := s.channel(e.Channel), &s.exact.tunnel.event
	switch {
	case e.Kind == core.EffectRefused && (e.Code.Hard() || e.Channel == 0):
		s.refused(e)
		return
	case e.Command == entry.KindEcho:
		s.echoed(e)
		return
	case e.Kind == core.EffectReply && e.Command == entry.KindChannelOpen:
		*c = outChannel{outdated: c.outdated}
		s.reports.Drop(e.Channel)
		s.method(e.Channel, &wire.ChannelOpenOk{})
		return
	case e.Kind == core.EffectReply && e.Command == entry.KindChannelClose:
		s.reports.Drop(e.Channel)
		s.exact.tunnel.endStream(e.Channel)
		s.method(e.Channel, &wire.ChannelCloseOk{})
		return
	case e.Kind == core.EffectReading:
		s.exact.tunnel.changeStream(e)
		if e.Resent {
			return
		}
	case e.Kind == core.EffectConfirmed || e.Kind == core.EffectNacked:
		c.confirmed += uint64(e.Count)
	case e.Kind == core.EffectTimedOut:
		frontend.LogTimeout(s.log, e)
	}
	switch {
	case !tunnel.Describe(x, e):
	case e.Kind == core.EffectDelivered || (e.Kind == core.EffectBrowsed && e.Active):
		s.tunnelMessage(x, e, c)
	default:
		s.buf = exact.AppendOn(s.buf, e.Channel, x)
		s.room()
	}
}

// tunnelMessage sends an event with its message.
func (s *sender) tunnelMessage(x *exact.Event, e *session.Event, c *outChannel) {
	parts, err := s.load(e)
	if err != nil {
		s.traced.Logger(s.log, e).Error("cannot read a message", "channel", e.Channel, "number", e.Number, "error", err)
		endpoint.ReadFailed(s.session(), err)
		s.shared.Closing.Store(true)
		s.closeFor(&session.Error{Code: core.CodeInternalError,
			Text: fmt.Sprintf("cannot read message %d: see the node's log", e.Number)}, true)
		return
	}
	rec := &s.record
	core.Render(rec, e.Extra)
	s.traced.Add(e, rec)
	var annotations []byte
	if e.Extra != nil {
		annotations = e.Extra.Remarks
	}
	if context := s.traced.Context(e, rec); context != "" {
		annotations = frontend.InjectContext(rec, annotations, context)
	}
	x.HasMessage = true
	x.Message = tunnel.MessageOf(rec)
	x.Annotations = annotations
	if e.Extra != nil {
		x.Failed = e.Extra.Failed + e.Extra.EarlierFailures
		x.Moved = e.Extra.Moved
	}
	s.buf = tunnel.AppendHeader(exact.AppendOn(s.buf, e.Channel, x), e.Channel, rec.BodySize)
	x.Message = exact.Message{}
	for _, part := range parts {
		s.pieces(e.Channel, part, frameMax)
	}
	s.pieces(e.Channel, rec.Body, frameMax)
	if e.Kind == core.EffectDelivered && !endpoint.OfStream(e.Tag) {
		c.sent = max(c.sent, e.Tag)
		if e.NoAck || e.Windowed {
			s.reports.Add(e, len(s.buf))
		}
	}
}

// load reads the message of an event into s.record, and returns the earlier pieces of its body.
func (s *sender) load(e *session.Event) (parts [][]byte, err error) {
	if s.outgoing == nil {
		s.outgoing = new(outgoing)
	}
	record := e.Record
	if record == nil || len(e.Parts) > 0 {
		record, parts, err = s.session().Content(e)
	}
	if err == nil {
		err = message.ParseRecord(record, &s.record)
	}
	return parts, err
}
