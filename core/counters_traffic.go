package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/settings"
)

// QueueKind is a queue's type, as an index into statistics.
type QueueKind uint8

// The kinds of queue. QueueKinds is their number.
const (
	QueueClassic QueueKind = iota
	QueueQuorum
	QueueStream
	QueueReplies // the hidden queue of a direct reply-to consumer
	QueueKinds
)

func kindOfQueue(name string, s *settings.Queue) QueueKind {
	switch {
	case s.Quorum:
		return QueueQuorum
	case s.Stream:
		return QueueStream
	case isReplies(name):
		return QueueReplies
	}
	return QueueClassic
}

// Traffic has the Counters of one node's clients of one protocol, with more detail.
type Traffic struct {
	Counters
	Copies        uint64 // messages routed, counted once for each queue; in a transaction, at the commit
	Transactional uint64 // messages received in transactions, on channels without confirms
	// ByKind has the deliveries by kind of queue; Published is not set. View.Traffic sums them into
	// Counters.
	ByKind   [QueueKinds]QueueCounters
	Protocol entry.Protocol
}

// AddIncrease adds to each count its increase between two samples; see Risen.
func (t *Traffic) AddIncrease(now, earlier *Traffic) {
	sum := t.allCounts()
	after := now.allCounts()
	before := earlier.allCounts()
	for i := range sum {
		*sum[i] += Risen(*after[i], *before[i])
	}
}

func (t *Traffic) allCounts() []*uint64 {
	list := append(t.counts(), &t.Copies, &t.Transactional)
	for i := range t.ByKind {
		k := &t.ByKind[i]
		list = append(list, &k.Delivered, &k.DeliveredNoAck, &k.Redelivered, &k.Got, &k.GotNoAck, &k.GotEmpty, &k.Acknowledged)
	}
	return list
}

// counters returns the counters for the session's vhost, node and protocol.
func (s *session) counters() *Traffic {
	if s.counted == nil || s.counted.Node != s.Node {
		s.findCounters()
	}
	return s.counted
}

// findCounters is the slow path of counters, which the compiler can therefore inline. A session that
// publishes the broker's reports gets counters that no listing includes.
func (s *session) findCounters() {
	s.counted = s.vhost.countersOf(s.Node, s.protocol())
	if s.reports() {
		s.counted = &Traffic{Counters: Counters{Node: s.Node}}
	}
}

func (v *vhost) countersOf(node uint64, p entry.Protocol) *Traffic {
	for _, t := range v.counted {
		if t.Node == node && t.Protocol == p {
			return t
		}
	}
	t := &Traffic{Counters: Counters{Node: node}, Protocol: p}
	v.counted = append(v.counted, t)
	return t
}

// of returns the counters for a queue's kind. A deleted queue, which is nil, counts as classic.
func (t *Traffic) of(q *queue) *QueueCounters {
	if q == nil {
		return &t.ByKind[QueueClassic]
	}
	return &t.ByKind[q.kind]
}

func (c *QueueCounters) delivered(q *QueueCounters, noAck, again bool) {
	if noAck {
		c.DeliveredNoAck++
		q.DeliveredNoAck++
	} else {
		c.Delivered++
		q.Delivered++
	}
	c.again(q, again)
}

func (c *QueueCounters) got(q *QueueCounters, noAck, again bool) {
	if noAck {
		c.GotNoAck++
		q.GotNoAck++
	} else {
		c.Got++
		q.Got++
	}
	c.again(q, again)
}

func (c *QueueCounters) again(q *QueueCounters, again bool) {
	if again {
		c.Redelivered++
		q.Redelivered++
	}
}

// exchangeCounters returns the counters of the exchange through which a publish was
// routed.
func (v *vhost) exchangeCounters(p *publication) *ExchangeCounters {
	if x := v.exchange[string(p.record.Exchange)]; x != nil {
		return &x.counters
	}
	return &v.defaultExchange
}

// countRefusal takes back the confirm that countPublish has counted for a publish's
// exchange.
func countRefusal(h *channel, p *publication) {
	if h.Confirm && len(p.cmd.Queue) == 0 {
		h.session.vhost.exchangeCounters(p).Confirmed--
	}
}

// countUnroutable counts a publish at its exchange as returned or dropped.
func (v *vhost) countUnroutable(p *publication, returned bool) {
	if c := v.exchangeCounters(p); returned {
		c.Returned++
	} else {
		c.Dropped++
	}
}

// The dead-letter strategies, as indexes into DeadLetters. Strategies is their number.
const (
	StrategyDisabled = iota // the queue has no dead-letter exchange
	StrategyAtMostOnce
	StrategyAtLeastOnce
	Strategies
)

// DeadLetters counts the messages that were rejected, expired or over a limit, by their queue's
// kind and dead-letter strategy.
type DeadLetters [QueueKinds][Strategies]Buried

// Forwarded returns the sum over the queues that have a dead-letter exchange.
func (d *DeadLetters) Forwarded() (sum Buried) {
	for kind := range d {
		sum.Add(d[kind][StrategyAtMostOnce])
		sum.Add(d[kind][StrategyAtLeastOnce])
	}
	return sum
}

// of returns the counters for a queue with a dead-letter exchange. A deleted queue, which is nil,
// counts as classic.
func (d *DeadLetters) of(q *queue, why annotation.Reason) *Buried {
	switch {
	case q == nil:
		return &d[QueueClassic][StrategyAtMostOnce]
	case q.set.DeadNoLoss && why != annotation.MaxLength:
		return &d[q.kind][StrategyAtLeastOnce]
	}
	return &d[q.kind][StrategyAtMostOnce]
}

func (d *DeadLetters) count(q *queue, why annotation.Reason) {
	b := &d[q.kind][StrategyDisabled]
	if q.set.DeadLetters {
		b = d.of(q, why)
	}
	switch why {
	case annotation.Rejected:
		b.Rejected++
	case annotation.Expired:
		b.Expired++
	case annotation.MaxLength:
		b.MaxLength++
	case annotation.DeliveryLimit:
		b.DeliveryLimit++
	}
}

// countDelayed counts a delayed message's bytes, and adds n to the number at its exchange if it waits at one.
func (v *vhost) countDelayed(x *delayed, n int) {
	x.countBytes(&v.sizes, n)
	if x.Queue != 0 || x.Died != 0 {
		return
	}
	if v.delayedAt == nil {
		v.delayedAt = map[string]int{}
	}
	v.delayedTotal += n
	if x.Restored {
		v.delayedRestored += n
	}
	v.delayedAt[x.Exchange] += n
	if v.delayedAt[x.Exchange] == 0 {
		delete(v.delayedAt, x.Exchange)
	}
}

// Traffic is like Counters, but returns an element for each node and protocol, and details the dead
// letters.
func (m *View) Traffic(vhost string) (list []Traffic, letters DeadLetters) {
	v := m.vhost[vhost]
	if v == nil {
		return nil, letters
	}
	for _, counted := range v.counted {
		t := *counted
		for _, k := range t.ByKind {
			t.Delivered += k.Delivered
			t.DeliveredNoAck += k.DeliveredNoAck
			t.Redelivered += k.Redelivered
			t.Got += k.Got
			t.GotNoAck += k.GotNoAck
			t.GotEmpty += k.GotEmpty
			t.Acknowledged += k.Acknowledged
		}
		list = append(list, t)
	}
	return list, v.deadLettered
}
