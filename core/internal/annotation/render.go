package annotation

import (
	"bytes"
	"math"

	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
)

// Shown is the part of a message's annotations that a client sees.
type Shown struct {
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

	Acquired        uint32 // earlier deliveries from this queue, failed or not; 0 unless Counted
	EarlierFailures uint32 // failed deliveries of a dead letter in the queues that it died in
}

// Render removes a record's BCC header, and applies extra, which may be nil. Unless limit is 0, it drops
// dead-letter headers until the properties have at most that many bytes.
func Render(r *message.Record, extra *Shown, limit int) {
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
	headers = headers.Without(route.CopyHeaders[1])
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
	t = t.With("x-death", deaths)
	for _, key := range []string{
		"x-death", "x-last-death-exchange", "x-last-death-reason", "x-last-death-queue",
		"x-first-death-exchange", "x-first-death-reason", "x-first-death-queue",
	} {
		if value, ok := t.Get(key); ok && (over > 0 || (key == "x-death" && len(deaths) == 0)) {
			over -= size(message.Field{Key: key, Value: value})
			t = t.Without(key)
		}
	}
	return t
}

func (x *Shown) headers(t message.Table, r *message.Record, p *message.Properties) message.Table {
	if wait := route.Wait(t); x.Waited && wait > 0 {
		t = t.With(route.HeaderDelay, past(wait))
	}
	t = t.Joined(message.TableOf(x.Remarks))
	if x.Moved {
		published := Death{Exchange: string(r.Exchange), Keys: append([]string{string(r.RoutingKey)}, t.Texts(route.CopyHeaders[0])...)}
		if x.NewKey {
			t = t.Without(route.CopyHeaders[0])
		}
		if _, ok := t.Get("x-first-death-reason"); !ok {
			t = t.With("x-first-death-reason", x.FirstReason)
			t = t.With("x-first-death-queue", x.FirstQueue)
			t = t.With("x-first-death-exchange", published.Exchange)
		}
		last := x.Deaths[0]
		if last.Published {
			last.Exchange = published.Exchange
		}
		t = t.With("x-last-death-reason", last.Reason)
		t = t.With("x-last-death-queue", last.Queue)
		t = t.With("x-last-death-exchange", last.Exchange)
		former, _ := t.Get("x-death")
		t = t.With("x-death", x.deaths(former, &published, p))
	}
	if x.Counted && x.Failed > 0 {
		t = t.With("x-delivery-count", int64(x.Failed))
	}
	if x.Acquired > 0 {
		t = t.With("x-acquired-count", int64(x.Acquired))
	}
	return t
}

// deaths merges the broker's record of deaths into the x-death that the publisher sent, so that the
// counts of a republished message continue. It drops entries without a queue, reason and count, and
// all but the newest deathsShown.
func (x *Shown) deaths(former any, published *Death, p *message.Properties) []any {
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
			if t := item.(message.Table); t.Text("queue") == d.Queue && t.Text("reason") == d.Reason {
				at = j
				break
			}
		}
		var t message.Table
		if at >= 0 {
			t = out[at].(message.Table)
			count, _ := t.Get("count")
			n, _ := message.Integer(count)
			t = t.With("count", n+int64(d.Count))
			out = append(out[:at:at], out[at+1:]...)
		} else {
			t = d.table(published, p)
		}
		out = append([]any{t}, out...)
	}
	return out[:min(len(out), deathsShown)]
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

func isDeath(t message.Table) bool {
	count, _ := t.Get("count")
	_, counted := message.Integer(count)
	return counted && t.Text("queue") != "" && t.Text("reason") != ""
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
