package events

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// actor is the header that names the user who caused an event.
const actor = "user_who_performed_action"

// eventBytesMax is the size above which an event's arguments are not formatted. No message could
// hold the result, because formatting multiplies their size.
const eventBytesMax = 128 << 10

// Applied queues an event of a state machine for the event exchange. Its cost does not grow with
// the event's arguments, because a background goroutine formats them.
func (h *Hub) Applied(e core.Event) {
	if h.WantsEvents() {
		h.add(address{&h.events, h.o.EventVhost},
			report{e.Size() + sizeOf(e.Headers), func() (message.Record, error) { return format(&e) }})
	}
}

// format returns the message for an event.
func format(e *core.Event) (message.Record, error) {
	if e.Size() > eventBytesMax {
		return message.Record{}, errTooLarge
	}
	headers := append(withoutSecrets(e.AllHeaders()).(message.Table), message.Field{Key: "timestamp_in_ms", Value: e.Stamp})
	for i, f := range headers {
		if t, ok := f.Value.(message.Table); ok && (f.Key == "arguments" || f.Key == "client_properties") {
			headers[i].Value = erlangFields(t)
		}
	}
	properties := message.AppendProperties(nil, &message.Properties{
		Set:     message.PropHeaders | message.PropDeliveryMode | message.PropTimestamp,
		Headers: message.AppendTable(nil, headers), DeliveryMode: 2, Timestamp: message.Timestamp(e.Stamp / 1000),
	})
	return message.Record{RoutingKey: []byte(e.Key), Properties: properties}, nil
}

// sizeOf estimates the memory that a value of a table takes.
func sizeOf(value any) int {
	const overhead = 32
	size := overhead
	switch v := value.(type) {
	case string:
		size += len(v)
	case []byte:
		size += len(v)
	case []any:
		for _, item := range v {
			size += sizeOf(item)
		}
	case message.Table:
		for _, f := range v {
			size += len(f.Key) + sizeOf(f.Value)
		}
	}
	return size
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

// table builds a table from alternating names and values.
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
