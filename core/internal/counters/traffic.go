package counters

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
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

// CountDelivery counts a delivery to a consumer, both in c and in q.
func (c *QueueCounters) CountDelivery(q *QueueCounters, noAck, again bool) {
	if noAck {
		c.DeliveredNoAck++
		q.DeliveredNoAck++
	} else {
		c.Delivered++
		q.Delivered++
	}
	c.again(q, again)
}

// CountGet is CountDelivery for basic.get.
func (c *QueueCounters) CountGet(q *QueueCounters, noAck, again bool) {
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

// The dead-letter strategies, as indexes into DeadLetters. Strategies is their number.
const (
	StrategyDisabled = iota // the queue has no dead-letter exchange
	StrategyLossy
	StrategyLossless
	Strategies
)

// DeadLetters counts the messages that were rejected, expired or over a limit, by their queue's
// kind and dead-letter strategy.
type DeadLetters [QueueKinds][Strategies]DeadLettered

// Forwarded returns the sum over the queues that have a dead-letter exchange.
func (d *DeadLetters) Forwarded() (sum DeadLettered) {
	for kind := range d {
		sum.Add(d[kind][StrategyLossy])
		sum.Add(d[kind][StrategyLossless])
	}
	return sum
}

// Count counts a dead letter.
func (b *DeadLettered) Count(why annotation.Reason) {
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

// Summed returns a copy whose Counters include the deliveries of ByKind.
func (t Traffic) Summed() Traffic {
	for _, k := range t.ByKind {
		t.Delivered += k.Delivered
		t.DeliveredNoAck += k.DeliveredNoAck
		t.Redelivered += k.Redelivered
		t.Got += k.Got
		t.GotNoAck += k.GotNoAck
		t.GotEmpty += k.GotEmpty
		t.Acknowledged += k.Acknowledged
	}
	return t
}
