package tunnel

import (
	"slices"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// eventType is what an exact.Event's number stands for.
type eventType struct {
	frame   exact.Kind
	kind    core.EffectKind
	command entry.Kind // only for a reply that a front end tells from others
}

// eventTypes has the types by their numbers, so new ones can only be appended.
var eventTypes = []eventType{
	{exact.KindDelivery, core.EffectDelivered, 0},
	{exact.KindEvent, core.EffectConfirmed, 0},
	{exact.KindEvent, core.EffectNacked, 0},
	{exact.KindEvent, core.EffectReturned, 0},
	{exact.KindEvent, core.EffectRefused, 0},
	{exact.KindEvent, core.EffectConsumerCancelled, 0},
	{exact.KindEvent, core.EffectTimedOut, 0},
	{exact.KindEvent, core.EffectActive, 0},
	{exact.KindEvent, core.EffectReading, 0},
	{exact.KindEvent, core.EffectBrowsed, 0},
	{exact.KindReply, core.EffectStatus, 0},
	{exact.KindReply, core.EffectReply, entry.KindConfirmSelect},
	{exact.KindReply, core.EffectReply, entry.KindConsume},
	{exact.KindReply, core.EffectReply, entry.KindCredit},
	{exact.KindReply, core.EffectReply, entry.KindBrowse},
	{exact.KindReply, core.EffectReply, entry.KindDischarge},
	{exact.KindReply, core.EffectReply, 0},
}

// Describe sets x to an event without its message, and reports false if a tunnel does not carry that event.
func Describe(x *exact.Event, e *session.Event) bool {
	number := slices.IndexFunc(eventTypes, func(t eventType) bool { return t.kind == e.Kind && (t.command == 0 || t.command == e.Command) })
	if number < 0 {
		return false
	}
	*x = exact.Event{
		Of: eventTypes[number].frame, Type: uint8(number), Tag: e.Tag, Number: e.Number, Count: e.Count, Messages: e.Messages,
		Text: e.Text, Active: e.Active, NoAck: e.NoAck, Redelivered: e.Redelivered, Resent: e.Resent,
	}
	if e.Code != core.CodeOK {
		x.Code = frontend.ReplyCode(e.Code)
	}
	switch e.Kind {
	case core.EffectNacked:
		x.Name = e.Name
	case core.EffectReading:
		x.Tag = uint64(e.Reading().Stamp)
	case core.EffectStatus:
		for _, h := range e.Status.Channels {
			x.Tags = append(x.Tags, h.InFlight...)
		}
	}
	return true
}

// eventOf reverses Describe, and reports false for a type of a later version.
func eventOf(e *session.Event, channel uint16, x *exact.Event) bool {
	if int(x.Type) >= len(eventTypes) {
		return false
	}
	t := eventTypes[x.Type]
	*e = session.Event{
		Kind: t.kind, Command: t.command, Channel: channel, Tag: x.Tag, Count: x.Count, Messages: x.Messages,
		Name: frontend.LinkTag, Text: x.Text, Active: x.Active, NoAck: x.NoAck, Redelivered: x.Redelivered, Resent: x.Resent,
	}
	e.Number = x.Number
	if x.Code != 0 {
		e.Code = frontend.CodeOf(x.Code)
	}
	switch e.Kind {
	case core.EffectNacked:
		e.Name = x.Name
	case core.EffectReading:
		*e = readingOf(channel, x)
	case core.EffectStatus:
		e.Status = &core.SessionStatus{Channels: []core.ChannelStatus{{InFlight: slices.Clone(x.Tags)}}}
	}
	if m := &x.Message; x.HasMessage && (m.Failed > 0 || m.Moved || len(m.Annotations) > 0) {
		e.Extra = &core.Extra{Failed: m.Failed, Moved: m.Moved}
		if len(m.Annotations) > 0 {
			e.Extra.Remarks = slices.Clone(m.Annotations)
		}
	}
	return true
}

// readingOf returns the event that starts or ends a stream's consumer. Its stream is the tunnel's channel, because the front
// end may give the event another channel before it calls Session.Read.
func readingOf(channel uint16, x *exact.Event) session.Event {
	e := session.Event{
		Kind: core.EffectReading, Channel: channel, Tag: uint64(channel), Incarnation: x.Tag, Count: x.Count,
		Name: frontend.LinkTag, Text: x.Text, NoAck: x.NoAck, Resent: x.Resent, Active: x.Active,
	}
	e.Number = x.Number
	return e
}

// MessageOf describes a record.
func MessageOf(r *message.Record) exact.Message {
	return exact.Message{
		Form: uint8(r.Form), Exchange: r.Exchange, RoutingKey: r.RoutingKey, Properties: r.Properties, Sections: r.Sections,
		BodySize: r.BodySize,
	}
}

// beginRecord reverses MessageOf. The result has room for the body, which the caller appends.
func beginRecord(m *exact.Message) []byte {
	r := message.Record{
		Form: message.Form(m.Form), Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Sections: m.Sections,
		BodySize: m.BodySize,
	}
	return message.AppendRecord(make([]byte, 0, message.RecordBytes(&r)+int(min(m.BodySize, bodyBytesMax))), &r)
}

// bodyBytesMax is the most that a node can be set to accept.
const bodyBytesMax = 512 << 20

// noProperties is the shortest rest of a content header.
var noProperties = []byte{0, 0}

// AppendHeader appends the content header of a message from a node.
func AppendHeader(dst []byte, channel uint16, size uint64) []byte {
	return wire.AppendHeader(dst, channel, exact.Class, size, noProperties)
}
