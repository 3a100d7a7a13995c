package events

import (
	"bytes"
	"fmt"
	"math"
	"strings"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// Tapped reports a publish or a delivery of a group to the firehose. It copies t.Record.
func (h *Hub) Tapped(group uint64, t core.Tap) {
	var r message.Record
	if message.ParseRecord(t.Record, &r) == nil && isReport(&r) {
		return
	}
	to := address{&h.traces, t.Vhost}
	if h.cluster.Alarm() {
		h.drop(to, 1, "publishers are blocked by an alarm")
		return
	}
	t.Record = bytes.Clone(t.Record) // or the whole entry would stay in memory
	size := int(t.Size) + 16*len(t.Routed)
	for _, p := range t.Parts {
		size += int(p.Size)
	}
	h.add(to, report{size, func() (message.Record, error) { return h.trace(group, &t) }})
}

// isReport reports whether the broker itself has published a message, to the event, log or trace
// exchange. Tracing its delivery would show it to readers of the firehose, who may not be allowed
// to read that exchange.
func isReport(r *message.Record) bool { return core.Builtin(r.Exchange).Reports != 0 }

// trace builds the firehose message that describes one publish or delivery.
func (h *Hub) trace(group uint64, t *core.Tap) (message.Record, error) {
	r, err := h.read(group, &t.Content)
	if err != nil {
		return r, fmt.Errorf("the traced message cannot be read any more: %w", err)
	}
	if isReport(&r) {
		return r, errSkip
	}
	published, _ := message.PropertiesHeaders(r.Properties) // they were checked when they came in
	core.Render(&r, t.Extra)
	p, err := message.ParseProperties(r.Properties)
	if err != nil {
		return r, err
	}
	keys := []any{string(r.RoutingKey)}
	if t.Extra == nil || !t.Extra.NewKey {
		keys = append(append(keys, textsOf(published, "CC")...), textsOf(published, "BCC")...)
	}
	headers := table("exchange_name", string(r.Exchange), "routing_keys", keys, "properties", propertiesTable(&p),
		"node", h.o.Node, "vhost", t.Vhost, "connection", t.Connection, "channel", int32(t.Channel), "user", t.User)
	key := "publish." + string(r.Exchange)
	if t.Queue == "" {
		headers = append(headers, table("routed_queues", array(t.Routed))...)
	} else {
		key, headers = "deliver."+t.Queue, append(headers, table("redelivered", map[bool]int32{true: 1}[t.Redelivered])...)
	}
	properties := message.Properties{Set: message.PropHeaders, Headers: message.AppendTable(nil, headers)}
	key = strings.ToValidUTF8(key[:min(len(key), math.MaxUint8)], "")
	return message.Record{RoutingKey: []byte(key), Properties: message.AppendProperties(nil, &properties), Body: r.Body}, nil
}

// read returns a message with its whole body, as a client of AMQP 0-9-1 receives it.
func (h *Hub) read(group uint64, c *core.Content) (r message.Record, err error) {
	record := c.Record
	if record == nil {
		if record, err = h.cluster.Content(group, c.Loc, c.Size); err != nil {
			return r, err
		}
	}
	if err = message.ParseRecord(record, &r); err != nil || isReport(&r) {
		return r, err
	}
	parts := make([][]byte, len(c.Parts))
	for i, p := range c.Parts {
		if parts[i], err = h.cluster.Content(group, p.Loc, p.Size); err != nil {
			return r, err
		}
	}
	if r.Form == message.FormSections {
		convert.Body(&r, parts)
	} else if len(parts) > 0 {
		r.Body = bytes.Join(append(parts, r.Body), nil)
	}
	return r, nil
}

// textsOf returns the strings in an array header.
func textsOf(headers message.Table, name string) (texts []any) {
	value, _ := headers.Get(name)
	list, _ := value.([]any)
	for _, x := range list {
		if _, ok := x.(string); ok {
			texts = append(texts, x)
		}
	}
	return texts
}

// propertiesTable returns the properties that are set, under RabbitMQ's names.
func propertiesTable(p *message.Properties) message.Table {
	headers, _ := message.ParseTable(p.Headers)
	var timestamp any = int32(p.Timestamp)
	if p.Timestamp > math.MaxInt32 {
		timestamp = int64(p.Timestamp)
	}
	all := table("content_type", p.ContentType, "content_encoding", p.ContentEncoding, "headers", headers,
		"delivery_mode", int32(p.DeliveryMode), "priority", int32(p.Priority), "correlation_id", p.CorrelationID,
		"reply_to", p.ReplyTo, "expiration", p.Expiration, "message_id", p.MessageID, "timestamp", timestamp,
		"type", p.Type, "user_id", p.UserID, "app_id", p.AppID, "cluster_id", p.ClusterID)
	set := message.Table{}
	for i, f := range all { // in the order of their flags
		if p.Has(message.PropContentType >> i) {
			set = append(set, f)
		}
	}
	return set
}
