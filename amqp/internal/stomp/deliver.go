package stomp

import (
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// deliver sends a MESSAGE. If the message cannot be read, it closes the connection, so that the
// delivery is requeued.
func (s *sender) deliver(e *session.Event) {
	sub := s.subscriptions[e.Name]
	if sub == nil { // a stream's reader can outlast its consumer by a moment
		return
	}
	var rec message.Record
	parts, err := s.content(e, &rec)
	f := s.envelope(e, &rec)
	if err == nil {
		err = addProperties(&f, rec.Properties)
	}
	if err != nil {
		s.traced.Logger(s.conn.Log(), e).Error("cannot read a message", "number", e.Number, "error", err)
		endpoint.ReadFailed(s.conn.Session(), err)
		refusal(core.CodeInternalError, "cannot read message %d: see the node's log", e.Number).send(s)
		return
	}
	if !e.NoAck {
		sub.unsettled.add(e.Tag)
		s.delivered.Add(1)
	}
	s.traced.Add(e, &rec)
	s.frame(&f, parts)
	if e.NoAck || e.Windowed {
		s.reports.Add(e, len(s.buf))
	}
}

// content reads a delivery into rec as an AMQP 0-9-1 consumer would see it.
func (s *sender) content(e *session.Event, rec *message.Record) (parts [][]byte, err error) {
	record, parts, err := s.conn.Session().Content(e)
	if err == nil {
		err = message.ParseRecord(record, rec)
	}
	if err != nil {
		return nil, err
	}
	return frontend.Render091(e, rec, parts, &s.traced, 0), nil
}

// envelope returns a MESSAGE with the headers that describe the delivery.
func (s *sender) envelope(e *session.Event, rec *message.Record) frame {
	f := frame{command: "MESSAGE", headers: make([]header, 0, 12), body: rec.Body}
	if id, ok := strings.CutPrefix(e.Name, tagByID); ok {
		f.add("subscription", id)
	}
	id := e.Name + idSeparator + s.sessionID + idSeparator + strconv.FormatUint(e.Tag, 10)
	f.add("destination", formatDestination(rec.Exchange, rec.RoutingKey, s.opts.STOMP.TopicExchange))
	f.add("message-id", id)
	f.add("redelivered", strconv.FormatBool(e.Redelivered))
	if !e.NoAck && s.version == version12 {
		f.add("ack", id)
	}
	if s.numbers {
		f.add("x-message-number", strconv.FormatUint(e.Number, 10))
	}
	return f
}
