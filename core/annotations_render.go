package core

import (
	"bytes"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
)

// Extra is what the broker adds to a message when it is delivered: its content stays as it was
// published. It is not changed once made, and may be read from any goroutine.
type Extra struct {
	Failed      uint32 // failed deliveries so far
	Counted     bool   // the queue reports failures in x-delivery-count
	Waited      bool   // a delayed exchange has delayed the message
	Moved       bool   // the message was dead-lettered; the fields up to Deaths are valid
	Exchange    string // the dead-letter exchange
	RoutingKey  string
	NewKey      bool // the key replaced the message's own and its CC
	FirstQueue  string
	FirstReason string
	Deaths      []Death // most recent first
	Remarks     []byte  // the consumers' annotations, as an encoded table
	Step        *Step   // set for a traced message; not sent to the client

	Acquired        uint32 // earlier deliveries from this queue, failed or not; 0 unless Counted
	EarlierFailures uint32 // failed deliveries of a dead letter in the queues that it died in
}

// Render rewrites a record for delivery to a client. It removes the BCC header and applies extra,
// which may be nil. That adds x-death, x-first-death-*, x-last-death-*, x-delivery-count and
// x-acquired-count as RabbitMQ writes them, and the consumers' annotations. A dead letter gets its
// new exchange and key, and loses its expiration. A delayed message's x-delay is negated, so that a
// republished copy is not delayed again.
func Render(r *message.Record, extra *Extra) { RenderWithin(r, extra, 0) }

// RenderWithin is Render for a client that accepts at most limit bytes of properties; 0 means no
// limit. To fit, it drops the oldest x-death entries first, and then the other dead-letter headers.
func RenderWithin(r *message.Record, extra *Extra, limit int) {
	hidden := message.HasAny(r.Properties, message.PropHeaders) && bytes.Contains(r.Properties, []byte("\x03BCC"))
	if extra != nil && !extra.Moved && !extra.Counted && !extra.Waited && extra.Remarks == nil {
		extra = nil
	}
	if extra == nil && !hidden {
		return
	}
	p, err := message.ParseProperties(r.Properties)
	if err != nil {
		return // cannot happen: the endpoint validated the properties at publish time
	}
	headers, err := message.ParseTable(p.Headers)
	if err != nil {
		return
	}
	headers = withoutField(headers, copyHeaders[1])
	if extra != nil {
		headers = extra.headers(headers, r, &p)
		if extra.Moved {
			r.Exchange = []byte(extra.Exchange)
			r.RoutingKey = []byte(extra.RoutingKey)
			p.Set &^= message.PropExpiration
		}
	}
	p.Set |= message.PropHeaders
	p.Headers = message.AppendTable(nil, headers)
	r.Properties = message.AppendProperties(nil, &p)
	if over := len(r.Properties) - limit; limit > 0 && over > 0 && extra != nil && extra.Moved {
		p.Headers = message.AppendTable(nil, shortened(headers, over))
		r.Properties = message.AppendProperties(nil, &p)
	}
}

// shortened removes dead-letter headers until it has saved the number of bytes in `over`, or none
// are left.
func shortened(t message.Table, over int) message.Table {
	size := func(f message.Field) int { return len(message.AppendTable(nil, message.Table{f})) }
	value, _ := t.Get("x-death")
	deaths, _ := value.([]any)
	for len(deaths) > 0 && over > 0 {
		last := len(deaths) - 1
		over -= size(message.Field{Value: deaths[last]}) - 1 // an array element has no key length
		deaths = deaths[:last]
	}
	t = set(t, "x-death", deaths)
	for _, key := range []string{
		"x-death", "x-last-death-exchange", "x-last-death-reason", "x-last-death-queue",
		"x-first-death-exchange", "x-first-death-reason", "x-first-death-queue",
	} {
		if value, ok := t.Get(key); ok && (over > 0 || (key == "x-death" && len(deaths) == 0)) {
			over -= size(message.Field{Key: key, Value: value})
			t = withoutField(t, key)
		}
	}
	return t
}

// withoutField removes a key from a table, in place.
func withoutField(t message.Table, key string) message.Table {
	return slices.DeleteFunc(t, func(f message.Field) bool { return f.Key == key })
}

// set replaces or appends a field of a table.
func set(t message.Table, key string, value any) message.Table {
	for i := range t {
		if t[i].Key == key {
			t[i].Value = value
			return t
		}
	}
	return append(t, message.Field{Key: key, Value: value})
}

func (x *Extra) headers(t message.Table, r *message.Record, p *message.Properties) message.Table {
	if wait := route.Wait(t); x.Waited && wait > 0 {
		t = set(t, route.HeaderDelay, past(wait))
	}
	t = joined(t, tableOf(x.Remarks))
	if x.Moved {
		published := Death{Exchange: string(r.Exchange), Keys: append([]string{string(r.RoutingKey)}, texts(t, copyHeaders[0])...)}
		if x.NewKey {
			t = withoutField(t, copyHeaders[0])
		}
		if _, ok := t.Get("x-first-death-reason"); !ok {
			t = set(t, "x-first-death-reason", x.FirstReason)
			t = set(t, "x-first-death-queue", x.FirstQueue)
			t = set(t, "x-first-death-exchange", published.Exchange)
		}
		last := x.Deaths[0]
		if last.Published {
			last.Exchange = published.Exchange
		}
		t = set(t, "x-last-death-reason", last.Reason)
		t = set(t, "x-last-death-queue", last.Queue)
		t = set(t, "x-last-death-exchange", last.Exchange)
		former, _ := t.Get("x-death")
		t = set(t, "x-death", x.deaths(former, &published, p))
	}
	if x.Counted && x.Failed > 0 {
		t = set(t, "x-delivery-count", int64(x.Failed))
	}
	if x.Acquired > 0 {
		t = set(t, "x-acquired-count", int64(x.Acquired))
	}
	return t
}

// past returns the x-delay value of a message whose delay has elapsed: the negated delay.
func past(wait int64) any {
	if wait > math.MaxInt32 {
		return -wait
	}
	return int32(-wait)
}

// deathsShown limits the x-death entries that a client receives, so that the properties fit into
// one frame. The state machine keeps all deaths, because it needs them to detect long cycles.
const deathsShown = 64

// deaths merges the broker's record of deaths into the x-death that the publisher sent, so that the
// counts of a republished message continue. It drops entries without a queue, reason and count, and
// all but the newest deathsShown.
func (x *Extra) deaths(former any, published *Death, p *message.Properties) []any {
	list, _ := former.([]any)
	var out []any
	for _, item := range list {
		if t, ok := item.(message.Table); ok && isDeath(t) {
			out = append(out, t)
		}
	}
	for i := len(x.Deaths) - 1; i >= 0; i-- {
		d := x.Deaths[i]
		at := -1
		for j, item := range out {
			if t := item.(message.Table); text(t, "queue") == d.Queue && text(t, "reason") == d.Reason {
				at = j
				break
			}
		}
		var t message.Table
		if at >= 0 {
			t = out[at].(message.Table)
			count, _ := t.Get("count")
			n, _ := message.Integer(count)
			t = set(t, "count", n+int64(d.Count))
			out = append(out[:at:at], out[at+1:]...)
		} else {
			t = d.table(published, p)
		}
		out = append([]any{t}, out...)
	}
	return out[:min(len(out), deathsShown)]
}

func isDeath(t message.Table) bool {
	count, _ := t.Get("count")
	_, counted := message.Integer(count)
	return counted && text(t, "queue") != "" && text(t, "reason") != ""
}

func text(t message.Table, key string) string {
	value, _ := t.Get(key)
	s, _ := value.(string)
	return s
}

// table returns the death as an element of x-death.
func (d *Death) table(published *Death, p *message.Properties) message.Table {
	exchange, keys := d.Exchange, d.Keys
	if d.Published {
		exchange = published.Exchange
		keys = published.Keys
	}
	list := make([]any, 0, len(keys))
	for _, k := range keys {
		list = append(list, k)
	}
	t := message.Table{{Key: "count", Value: int64(d.Count)}, {Key: "reason", Value: d.Reason}, {Key: "queue", Value: d.Queue},
		{Key: "time", Value: message.Timestamp(d.Time)}, {Key: "exchange", Value: exchange}, {Key: "routing-keys", Value: list}}
	if d.Published && p.Has(message.PropExpiration) {
		t = append(t, message.Field{Key: "original-expiration", Value: p.Expiration})
	}
	return t
}
