package checker

import (
	"sync"
	"sync/atomic"
	"time"
)

// ID is a message's own random number, carried in its body.
type ID [16]byte

// Time is nanoseconds since the history began, on one monotonic clock.
type Time int64

// Outcome is the outcome of a publish.
type Outcome uint8

// The outcomes of a publish. Unknown means that the connection broke before a confirm or nack.
const (
	Unknown Outcome = iota
	Confirmed
	Refused
)

// Attempt is one publish. A producer never sends a message twice.
type Attempt struct {
	ID        ID
	Producer  int    // number of the producer
	Conn      int    // number of the producer's connection, from 1
	Node      int    // index of the producer's URL
	Seq       uint64 // strictly increasing per producer
	Queue     string
	Priority  uint8
	Batch     uint64 // number of the transaction that it is part of, 0 for none
	Sum       uint64 // checksum of the whole body
	At        Time
	Outcome   Outcome
	OutcomeAt Time
}

// Death is the newest x-death entry of a dead letter.
type Death struct {
	Queue, Reason string
	Count         int64
}

// Delivery is one message received.
type Delivery struct {
	ID          ID
	Consumer    int // number of the consumer: one basic.consume on one connection
	Node        int // index of the consumer's URL
	Queue       string
	Sum         uint64
	Redelivered bool
	Malformed   bool // the body does not even hold an ID
	At          Time
	Requeued    bool // the consumer requeued the message, and never acknowledges this delivery
	Rejected    bool // the consumer rejected the message without requeueing it
	Death       *Death
	AckSent     bool
	Committed   Time // when a synchronous reply after the ack arrived, 0 if none did
}

// Producer records the publishes of one producer.
type Producer struct {
	Attempts  []Attempt
	confirmed atomic.Int64
	surplus   []Time // times of confirms and nacks that match no publish
}

// Publish records a publish before it is sent, and returns its index for Settle.
func (p *Producer) Publish(a Attempt) int {
	p.Attempts = append(p.Attempts, a)
	return len(p.Attempts) - 1
}

// Settle records the outcome of publish i.
func (p *Producer) Settle(i int, outcome Outcome, at Time) {
	if i >= len(p.Attempts) {
		p.surplus = append(p.surplus, at)
		return
	}
	p.Attempts[i].Outcome = outcome
	p.Attempts[i].OutcomeAt = at
	if outcome == Confirmed {
		p.confirmed.Add(1)
	}
}

// Consumer records the deliveries to one consumer, from its basic.consume to the end of its
// connection.
type Consumer struct {
	Number     int
	Drain      bool // the consumer belongs to the final drain, when nothing else consumes
	Deliveries []Delivery
	delivered  atomic.Int64
	acked      int // deliveries up to here were acknowledged or given back
	committed  int // deliveries up to here are known to be settled
}

// Deliver records a delivery.
func (c *Consumer) Deliver(d Delivery) {
	d.Consumer = c.Number
	c.Deliveries = append(c.Deliveries, d)
	c.delivered.Add(1)
}

// Ack records an ack of all deliveries so far that were not requeued or rejected. Call it before
// sending the ack.
func (c *Consumer) Ack() {
	for ; c.acked < len(c.Deliveries); c.acked++ {
		d := &c.Deliveries[c.acked]
		d.AckSent = !d.Requeued && !d.Rejected
	}
}

// Barrier records that a synchronous reply has arrived after all acks sent on this channel, which
// proves that they are committed.
func (c *Consumer) Barrier(at Time) {
	for ; c.committed < len(c.Deliveries); c.committed++ {
		if d := &c.Deliveries[c.committed]; d.AckSent {
			d.Committed = at
		}
	}
}

// History records all publishes and deliveries of a load.
type History struct {
	begin time.Time
	mu    sync.Mutex
	// Producers and Consumers are in the order in which they started.
	Producers []*Producer
	Consumers []*Consumer

	siteLost      Time            // 0 unless LoseSite was called
	siteConsumers int             // the number of consumers when the site was lost
	unordered     map[string]bool // by queue
}

// NewHistory begins a history; its clock starts.
func NewHistory() *History { return &History{begin: time.Now()} }

// Now is the time on the history's clock.
func (h *History) Now() Time { return Time(time.Since(h.begin)) }

// Producer adds a producer.
func (h *History) Producer() (*Producer, int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := &Producer{}
	h.Producers = append(h.Producers, p)
	return p, len(h.Producers)
}

// Consumer adds a consumer.
func (h *History) Consumer(drain bool) *Consumer {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := &Consumer{Number: len(h.Consumers) + 1, Drain: drain}
	h.Consumers = append(h.Consumers, c)
	return c
}

// LoseSite records that the primary is dead, and that its synchronous standby will take over.
// Acks do not wait for a standby, so the last ones may be lost although they were committed.
func (h *History) LoseSite() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.siteLost = h.Now()
	h.siteConsumers = len(h.Consumers)
}

// forgetUnreplicatedAcks marks the lost site's last acks as not committed. The standby has every
// ack that was committed before a confirmed publish was sent, because both are in one log.
func (h *History) forgetUnreplicatedAcks() {
	var replicated Time
	for _, p := range h.Producers {
		for i := range p.Attempts {
			if a := &p.Attempts[i]; a.Outcome == Confirmed && a.OutcomeAt <= h.siteLost {
				replicated = max(replicated, a.At)
			}
		}
	}
	for _, c := range h.Consumers[:h.siteConsumers] {
		for i := range c.Deliveries {
			if d := &c.Deliveries[i]; d.Committed > replicated {
				d.Committed = 0
			}
		}
	}
}

// LoseWrites records that the broker may have forgotten everything that it did between two times,
// as the durability class "memory" may after a loss of power. Call it after all clients have ended.
func (h *History) LoseWrites(from, until Time) {
	within := func(at Time) bool { return at != 0 && from <= at && at <= until }
	for _, p := range h.Producers {
		for i := range p.Attempts {
			if a := &p.Attempts[i]; a.Outcome == Confirmed && within(a.OutcomeAt) {
				a.Outcome = Unknown
			}
		}
	}
	for _, c := range h.Consumers {
		for i := range c.Deliveries {
			d := &c.Deliveries[i]
			if within(d.Committed) {
				d.Committed = 0
			}
			if within(d.At) {
				d.Redelivered = true // so that the next delivery may be the first
			}
		}
	}
}

// WaiveOrder records that the broker promises no order in a queue. Call it after all clients have
// ended.
func (h *History) WaiveOrder(queue string) {
	if h.unordered == nil {
		h.unordered = map[string]bool{}
	}
	h.unordered[queue] = true
}

// Confirmed counts the publishes confirmed so far; safe while the load runs.
func (h *History) Confirmed() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	var n int64
	for _, p := range h.Producers {
		n += p.confirmed.Load()
	}
	return n
}

// Delivered counts the deliveries so far; safe while the load runs.
func (h *History) Delivered() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	var n int64
	for _, c := range h.Consumers {
		n += c.delivered.Load()
	}
	return n
}

// Outstanding counts the confirmed messages that no consumer has acknowledged. Call it only while
// all clients are stopped.
func (h *History) Outstanding() int {
	acked := map[ID]bool{}
	for _, c := range h.Consumers {
		for i := range c.Deliveries {
			if c.Deliveries[i].AckSent {
				acked[c.Deliveries[i].ID] = true
			}
		}
	}
	n := 0
	for _, p := range h.Producers {
		for i := range p.Attempts {
			if p.Attempts[i].Outcome == Confirmed && !acked[p.Attempts[i].ID] {
				n++
			}
		}
	}
	return n
}
