package route

import (
	"slices"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/selector"
)

// Selects reports whether the exchange type supports selectors. Types that choose a single binding
// do not.
func (k Kind) Selects() bool { return k <= Headers }

// Select restricts a binding, identified as in Bind, to the messages that match a selector.
func (r *Router) Select(source string, d Dest, key string, args message.Table, s *selector.Selector) {
	x := r.exchanges[source]
	if x == nil {
		return
	}
	b := x.index[ident{d, key, Identity(args)}]
	if b == nil || b.selector != nil {
		return
	}
	b.selector = s
	r.readers++
	if b.match != nil {
		b.match.fields = slices.DeleteFunc(b.match.fields, func(f message.Field) bool { return f.Key == selector.Argument })
	}
	r.cache.drop()
}

// selects reports whether the message passes a binding's selector, if it has one.
func (w *walk) selects(b *binding) bool {
	if b.selector == nil {
		return true
	}
	w.openHeaders()
	fields := w.headers.named
	if b.selector.OnlyHeaders() {
		fields = w.headers.comparable
	}
	matches, steps, gaveUp := b.selector.Decide(fields)
	w.steps += steps
	if gaveUp {
		w.gaveUp = true
		w.gaveUpAt = b.queue
	}
	return matches
}

// Undecided reports whether a binding's selector reached its work limit on the message of the last
// Route or RouteAll, and returns the queue that the binding leads to, if any.
func (r *Router) Undecided() (queue uint32, gaveUp bool) { return r.walk.gaveUpAt, r.walk.gaveUp }

// jmsNames maps the JMS names in selectors to message properties.
var jmsNames = map[string]string{
	"JMSCorrelationID": "correlation_id",
	"JMSDeliveryMode":  "delivery_mode",
	"JMSMessageID":     "message_id",
	"JMSPriority":      "priority",
	"JMSTimestamp":     "timestamp",
	"JMSType":          "type",
	"JMSXGroupID":      "app_id",
	"JMSXUserID":       "user_id",
}

// named returns the property or header that an identifier in a selector refers to.
func (h *headers) named(name string) any {
	if property, ok := jmsNames[name]; ok {
		value, _ := h.get(PropertyPrefix + property)
		switch name {
		case "JMSDeliveryMode":
			if n, _ := message.Integer(value); n == 2 {
				return "PERSISTENT"
			}
			return "NON_PERSISTENT"
		case "JMSPriority":
			if value == nil {
				return int64(4)
			}
		case "JMSTimestamp":
			if seconds, ok := value.(message.Timestamp); ok {
				return int64(seconds) * 1000
			}
		}
		name = PropertyPrefix + property
	}
	return h.comparable(name)
}

// comparable returns a field in a type that selectors can compare, or nil.
func (h *headers) comparable(name string) any {
	value, _ := h.get(name)
	b, isBytes := value.([]byte)
	if !isBytes {
		return plain(value)
	}
	if h.texts[name] == nil { // copied once, however often selectors mention it
		if h.texts == nil {
			h.texts = map[string]any{}
		}
		h.texts[name] = string(b)
	}
	return h.texts[name]
}

// plain converts a field's value to a type that selectors can compare, or returns nil.
func plain(value any) any {
	switch x := value.(type) {
	case string, bool, float64:
		return x
	case float32:
		return float64(x)
	case message.Timestamp:
		return int64(x)
	}
	if n, ok := message.Integer(value); ok {
		return n
	}
	return nil
}
