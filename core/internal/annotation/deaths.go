package annotation

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
)

// AfterDeath returns a message's annotations after its death in a queue whose dead-letter exchange is given.
// old is its previous annotations, or nil. Without them, the queue's name is taken as the original routing key.
func AfterDeath(old *Data, queue, exchange string, why Reason, stamp int64) *Data {
	d := Death{Queue: queue, Reason: ReasonNames[why], Count: 1, Time: stamp / 1000, Published: true}
	p := &Data{
		Moved: true, Exchange: exchange, Key: queue, FirstQueue: queue, FirstReason: uint8(why),
	}
	if old != nil {
		p.Key = old.Key
		p.CC = old.CC
		p.Headers = old.Headers
		p.NewKey = old.NewKey
		p.Waited = old.Waited
		p.Priority = old.Priority
		p.Lowest = old.Lowest
		if why == Expired || why == MaxLength {
			p.Spread = old.Spread
		}
		if old.Moved {
			p.FirstQueue = old.FirstQueue
			p.FirstReason = old.FirstReason
			d.Published = false
			d.Exchange = old.Exchange
			d.Keys = append([]string{old.Key}, old.CC...)
			p.Deaths = old.Deaths
		}
	}
	p.Deaths = died(p.Deaths, d)
	return p
}

// died returns a copy of deaths with d at the front. If an entry has the same queue and reason,
// that entry is incremented and moved to the front instead.
func died(deaths []Death, d Death) []Death {
	at := slices.IndexFunc(deaths, func(x Death) bool { return x.Queue == d.Queue && x.Reason == d.Reason })
	out := make([]Death, 0, len(deaths)+1)
	if at < 0 {
		return append(append(out, d), deaths...)
	}
	again := deaths[at]
	again.Count++
	again.Redriven = false
	return append(append(append(out, again), deaths[:at]...), deaths[at+1:]...)
}

// CyclesOf returns a function that reports whether routing to a queue would be a cycle: the message
// has died there since a client last rejected it or an operator moved it.
func CyclesOf(deaths []Death) func(queue string) bool {
	if at := slices.IndexFunc(deaths, func(d Death) bool { return d.Reason == ReasonNames[Rejected] || d.Redriven }); at >= 0 {
		deaths = deaths[:at]
	}
	var index map[string]bool
	const scansMax = 8 // beyond this, a map is faster than linear searches
	scans := 0
	return func(queue string) bool {
		scans++
		if scans <= scansMax || len(deaths) <= scansMax {
			return slices.ContainsFunc(deaths, func(d Death) bool { return d.Queue == queue })
		}
		if index == nil {
			index = make(map[string]bool, len(deaths))
			for i := range deaths {
				index[deaths[i].Queue] = true
			}
		}
		return index[queue]
	}
}

// Redriven returns a dead letter's annotations after a move, from which its search for cycles starts again.
func (t *Data) Redriven() *Data {
	p := *t
	p.Spread = 0
	p.Deaths = slices.Clone(t.Deaths)
	for i := range p.Deaths {
		p.Deaths[i].Redriven = true
	}
	return &p
}

// ByConsumer reports whether a consumer's failure caused the death.
func (d Death) ByConsumer() bool {
	return d.Reason == ReasonNames[Rejected] || d.Reason == ReasonNames[DeliveryLimit]
}

// HeadOf returns the part of a message's record that is needed to move it to another queue: exchange, routing keys,
// priority and expiration. Unless death is nil, the exchange and keys are the death's. It returns nil for a malformed record.
func HeadOf(record []byte, death *Death) []byte {
	var r message.Record
	if message.ParseRecord(record, &r) != nil {
		return nil
	}
	p, err := message.ParseProperties(r.Properties)
	if err != nil {
		return nil
	}
	short := message.Properties{
		Set:        p.Set & (message.PropPriority | message.PropExpiration),
		Priority:   p.Priority,
		Expiration: p.Expiration,
	}
	headers, _ := message.ParseTable(p.Headers)
	if death != nil {
		r.Exchange = []byte(death.Exchange)
		r.RoutingKey = []byte(death.Keys[0])
		var cc []any
		for _, key := range death.Keys[1:] {
			cc = append(cc, key)
		}
		headers = message.Table{{Key: route.CopyHeaders[0], Value: cc}}
	}
	var copies message.Table
	for _, name := range route.CopyHeaders {
		if value, ok := headers.Get(name); ok {
			copies = append(copies, message.Field{Key: name, Value: value})
		}
	}
	if len(copies) > 0 {
		short.Set |= message.PropHeaders
		short.Headers = message.AppendTable(nil, copies)
	}
	return message.AppendRecord(nil, &message.Record{
		Form:       message.FormAMQP091,
		Exchange:   r.Exchange,
		RoutingKey: r.RoutingKey,
		Properties: message.AppendProperties(nil, &short),
	})
}

// DescribeDeaths adds the history of a dead letter to x.
func (t *Data) DescribeDeaths(x *Shown) {
	x.Moved = true
	x.Exchange = t.Exchange
	x.RoutingKey = t.Key
	x.NewKey = t.NewKey
	x.FirstQueue = t.FirstQueue
	x.FirstReason = ReasonNames[t.FirstReason]
	x.Deaths = t.Deaths
	x.EarlierFailures = t.EarlierFailures
}
