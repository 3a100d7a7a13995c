package events

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// actor is the header that names the user who caused an event.
const actor = "user_who_performed_action"

// Applied reports an event of a state machine.
func (h *Hub) Applied(e core.Event) {
	if !h.WantsEvents() {
		return
	}
	headers := append(withoutSecrets(e.Headers).(message.Table), message.Field{Key: "timestamp_in_ms", Value: e.Stamp})
	for i, f := range headers {
		if t, ok := f.Value.(message.Table); ok && (f.Key == "arguments" || f.Key == "client_properties") {
			headers[i].Value = erlangFields(t)
		}
	}
	properties := message.AppendProperties(nil, &message.Properties{
		Set:     message.PropHeaders | message.PropDeliveryMode | message.PropTimestamp,
		Headers: message.AppendTable(nil, headers), DeliveryMode: 2, Timestamp: message.Timestamp(e.Stamp / 1000),
	})
	h.addBuilt(address{&h.events, h.o.EventVhost}, message.Record{RoutingKey: []byte(e.Key), Properties: properties})
}

func (h *Hub) addBuilt(to address, m message.Record) {
	h.add(to, report{len(m.Properties) + len(m.Body), func() (message.Record, error) { return m, nil }})
}

// event reports an event of this node.
func (h *Hub) event(key string, headers ...message.Table) {
	h.Applied(core.Event{Stamp: time.Now().UnixMilli(), Key: key, Headers: slices.Concat(headers...)})
}

// Alarms reports the changes of this node's alarms, given by their names. h may be nil.
func (h *Hub) Alarms(before, now []string) {
	if !h.WantsEvents() {
		return
	}
	report := func(key string, these, except []string) {
		for _, name := range these {
			if !slices.Contains(except, name) {
				h.event(key, table("source", name, "node", h.o.Node))
			}
		}
	}
	report("alarm.set", now, before)
	report("alarm.cleared", before, now)
}

// table returns the table of names and values that are given in turn.
func table(fields ...any) message.Table {
	t := make(message.Table, 0, len(fields)/2)
	for i := 0; i < len(fields); i += 2 {
		t = append(t, message.Field{Key: fields[i].(string), Value: fields[i+1]})
	}
	return t
}

func array(texts []string) []any {
	list := make([]any, len(texts))
	for i, text := range texts {
		list[i] = text
	}
	return list
}
