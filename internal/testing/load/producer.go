package load

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/testing/checker"
)

// pace is the interval at which a rate-limited producer checks whether publishes are due.
const pace = 5 * time.Millisecond

// lastConfirms is how long a stopping producer waits for outstanding confirms.
const lastConfirms = 15 * time.Second

type producer struct {
	load    *Load
	record  *checker.Producer
	place   int // the index among all clients, which also selects the first node
	number  int
	queue   Queue
	rng     *rand.Rand
	seq     uint64
	conns   int
	batches uint64 // transactions begun
}

// outlet is what a producer publishes to, whichever the protocol.
type outlet interface {
	// publish sends a message without waiting for its confirm. After an error it is unknown whether
	// the broker has the message.
	publish(queue string, body []byte, priority uint8) error
	// words returns the outcomes of the publishes. The channel is closed when the connection ends.
	words() <-chan word
}

// word is the outcome of a connection's i-th publish.
type word struct {
	i       int
	outcome checker.Outcome
}

func (p *producer) run(ctx context.Context) {
	p.load.visit(ctx, p.place, p.rng, func(node int) (connected, useful bool) {
		if p.load.speaksV10(p.place) && p.queue.Transactions == "" {
			return p.load.onV10(node, func(s *sessionV10) bool {
				out, err := s.outlet(ctx, p.queue.Name, p.load.Window)
				return err == nil && p.produce(ctx, node, out) > 0
			})
		}
		return p.load.on(node, func(ch *amqp.Channel) bool {
			if p.queue.Transactions != "" {
				p.conns++
				return p.transact(ctx, node, channelOutlet{ch: ch}) > 0
			}
			if err := ch.Confirm(false); err != nil {
				return false
			}
			return p.produce(ctx, node, newChannelOutlet(ch, p.load.Window)) > 0
		})
	})
}

// produce publishes on one connection until it breaks or ctx ends, and returns how many publishes
// were confirmed.
func (p *producer) produce(ctx context.Context, node int, out outlet) (confirmed int) {
	p.conns++
	first := len(p.record.Attempts)
	sent := 0
	open := 0
	begin := time.Now()
	stopping := ctx.Done()
	last := (<-chan time.Time)(nil)
	tick := time.NewTicker(p.interval())
	defer tick.Stop()
	for {
		due := p.due(begin, sent)
		for ; last == nil && due > 0 && open < p.load.Window; due-- {
			if !p.publish(node, out, p.queue.Name, 0) {
				return confirmed
			}
			sent++
			open++
		}
		select {
		case w, ok := <-out.words():
			if !ok {
				return confirmed
			}
			if w.outcome == checker.Confirmed {
				confirmed++
			}
			p.record.Settle(first+w.i, w.outcome, p.load.History.Now())
			open--
		case <-tick.C:
		case <-stopping:
			stopping, last = nil, time.After(lastConfirms)
		case <-last:
			return confirmed
		}
		if last != nil && open == 0 {
			return confirmed
		}
	}
}

// interval returns the producer's polling interval: pace, or at a low rate the time between
// publishes.
func (p *producer) interval() time.Duration {
	if p.load.Rate == 0 {
		return pace
	}
	return max(pace, time.Second/time.Duration(p.load.Rate)+time.Microsecond) // due rounds down
}

// behindMax is the default backlog at which a plain load's producers pause. On a busy host a queue
// would otherwise grow for minutes, and take as long to drain.
const behindMax = 2000

// due is how many publishes the rate asks for now.
func (p *producer) due(begin time.Time, sent int) int {
	if h := p.load.History; p.load.Rules == nil && h.Confirmed()-h.Delivered() > int64(p.load.BacklogMax) {
		return 0
	}
	if p.load.Rate == 0 {
		return p.load.Window
	}
	return int(time.Since(begin).Seconds()*float64(p.load.Rate)) - sent
}

// publish sends the next message; false if the connection is gone (whether the broker has the
// message is unknown then).
func (p *producer) publish(node int, out outlet, queue string, batch uint64) bool {
	p.seq++
	var id checker.ID
	binary.BigEndian.PutUint64(id[:], p.rng.Uint64())
	binary.BigEndian.PutUint64(id[8:], p.rng.Uint64())
	body := checker.Body(id, p.number, p.seq, p.size())
	var priority uint8
	if p.queue.Priorities > 0 {
		priority = uint8(p.rng.IntN(p.queue.Priorities + 1))
	}
	p.record.Publish(checker.Attempt{
		ID: id, Producer: p.number, Conn: p.conns, Node: node, Seq: p.seq, Queue: queue, Priority: priority, Batch: batch,
		Sum: checker.Sum(body), At: p.load.History.Now(),
	})
	return out.publish(queue, body, priority) == nil
}

// size returns a random body size. Most are small, and the largest are replicated in several
// pieces.
func (p *producer) size() int {
	size := checker.HeaderBytes + p.rng.IntN(p.load.Bytes)
	switch n := p.rng.IntN(1024); {
	case n == 0:
		return 1<<20 + p.rng.IntN(1<<20)
	case n%64 == 0:
		return 16 * size
	}
	return size
}

// channelOutlet is a channel of AMQP 0-9-1.
type channelOutlet struct {
	ch    *amqp.Channel
	heard chan word
}

// newChannelOutlet takes a channel in confirm mode. The buffers hold every confirm that can be
// under way, so the library's reader never waits for us.
func newChannelOutlet(ch *amqp.Channel, window int) channelOutlet {
	acks := ch.NotifyPublish(make(chan amqp.Confirmation, window))
	heard := make(chan word, window)
	go func() {
		defer close(heard)
		for a := range acks {
			w := word{int(a.DeliveryTag) - 1, checker.Refused}
			if a.Ack {
				w.outcome = checker.Confirmed
			}
			heard <- w
		}
	}()
	return channelOutlet{ch, heard}
}

func (o channelOutlet) publish(queue string, body []byte, priority uint8) error {
	m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body, Priority: priority}
	return o.ch.PublishWithContext(context.Background(), "", queue, false, false, m)
}

func (o channelOutlet) words() <-chan word { return o.heard }
