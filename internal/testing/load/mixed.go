package load

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/internal/testing/checker"
)

// Manner configures the behaviour of a queue's clients. With the zero value, producers use confirms
// and consumers acknowledge.
type Manner struct {
	// Transactions names a second queue. If it is set, producers use transactions of batchSize
	// messages instead of confirms, and alternate between the two queues.
	Transactions string
	// TransactionPace is the time between two transactions; 30 ms if 0.
	TransactionPace time.Duration
	Priorities      int           // the highest priority of a publish
	Slow            time.Duration // a consumer's processing time per message
	// Verdict decides by a message's sequence number how a consumer settles it. nil accepts all
	// messages.
	Verdict func(seq uint64) Verdict
}

// Verdict is what a consumer does with a message.
type Verdict uint8

// The ways in which a consumer settles a message. Return and Release both requeue it, but only
// Return counts as a failed delivery.
const (
	Accept Verdict = iota
	Reject
	Return
	Release
)

const (
	batchSize     = 6
	rollbackEvery = 5 // one in this many transactions is rolled back
	batchPace     = 30 * time.Millisecond
)

// Mixture returns the queues and rules of a load with TTLs, length limits, rejections, a delivery
// limit, transactions and priorities. All dead letters go to one queue. The queues' names end with
// suffix.
func Mixture(suffix string) ([]Queue, *checker.Rules) {
	const ttl = 400 * time.Millisecond
	name := func(s string) string { return s + "-" + suffix }
	dead := name("dead")
	letters := func(more amqp.Table) amqp.Table {
		t := amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead}
		maps.Copy(t, more)
		return t
	}
	slow := Manner{Slow: 100 * time.Millisecond}
	picky := Manner{Verdict: func(seq uint64) Verdict { return []Verdict{Return, Reject, Accept, Accept}[seq%4] }}
	queues := []Queue{
		{Name: name("aged"), Producers: 1, Consumers: 1, Manner: slow, Arguments: letters(amqp.Table{"x-message-ttl": ttl.Milliseconds()})},
		{Name: name("short"), Producers: 1, Consumers: 1, Manner: slow, Arguments: letters(amqp.Table{"x-max-length": int64(20)})},
		{Name: name("small"), Producers: 1, Consumers: 1, Manner: slow, Arguments: amqp.Table{"x-max-length": int64(20)}},
		{
			Name:      name("full"),
			Producers: 1,
			Consumers: 1,
			Manner:    slow,
			Arguments: amqp.Table{"x-max-length": int64(20), "x-overflow": "reject-publish"},
		},
		{
			Name:      name("picky"),
			Producers: 1,
			Consumers: 1,
			Manner:    picky,
			Arguments: letters(amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": int64(3)}),
		},
		{
			Name:      name("fair"),
			Producers: 1,
			Consumers: 1,
			Manner:    Manner{Priorities: 5, Slow: 50 * time.Millisecond},
			Arguments: amqp.Table{"x-max-priority": int64(5)},
		},
		{Name: name("tx-a"), Producers: 1, Consumers: 1, Manner: Manner{Transactions: name("tx-b")}},
		{Name: name("tx-b"), Consumers: 1},
		{Name: dead, Consumers: 1},
	}
	return queues, &checker.Rules{DeadLetters: dead, Queues: map[string]checker.Rule{
		name("aged"):  {Deaths: []string{"expired"}, TTL: ttl},
		name("short"): {Deaths: []string{"maxlen"}},
		name("small"): {Keeps: 20},
		name("full"):  {},
		name("picky"): {Deaths: []string{"rejected", "delivery_limit"}},
		name("fair"):  {Priorities: true},
		name("tx-a"):  {},
		name("tx-b"):  {},
	}}
}

// Mixed checks the history of a load whose queues may drop or dead-letter messages.
func (l *Load) Mixed() *checker.MixedReport { return checker.CheckMixed(l.History, *l.Rules) }

// left returns the number of messages that the history shows as missing. With Rules it includes
// those that may still be moving between queues.
func (l *Load) left() int {
	if l.Rules == nil {
		return l.History.Outstanding()
	}
	return l.Mixed().Lost + l.drained
}

// deathOf returns a delivery's newest x-death entry, or nil if it is no dead letter.
func deathOf(d amqp.Delivery) *checker.Death {
	deaths, _ := d.Headers["x-death"].([]any)
	if len(deaths) == 0 {
		return nil
	}
	newest, _ := deaths[0].(amqp.Table)
	var death checker.Death
	death.Queue, _ = newest["queue"].(string)
	death.Reason, _ = newest["reason"].(string)
	death.Count, _ = newest["count"].(int64)
	return &death
}

// classify decides how the consumer settles a message, and records that in seen.
func (c *consumer) classify(seen *checker.Delivery, m message) Verdict {
	verdict := Accept
	switch {
	case seen.Malformed:
	case c.queue.Verdict != nil:
		verdict = c.queue.Verdict(binary.BigEndian.Uint64(m.body[checker.HeaderBytes-8:]))
	case !m.redelivered && c.rng.IntN(requeueEvery) == 0:
		verdict = Release
	}
	seen.Rejected = verdict == Reject
	seen.Requeued = verdict == Return || verdict == Release
	return verdict
}

// rest sleeps for a slow consumer's processing time.
func (c *consumer) rest(ctx context.Context) {
	if c.queue.Slow == 0 {
		return
	}
	task.Sleep(ctx, c.queue.Slow)
}

// transact publishes in transactions until its channel fails, and returns the number committed.
// Publishes that no commit followed are recorded as refused.
func (p *producer) transact(ctx context.Context, node int, out channelOutlet) (committed int) {
	ch := out.ch
	if ch.Tx() != nil {
		return 0
	}
	tick := time.NewTicker(cmp.Or(p.queue.TransactionPace, batchPace))
	defer tick.Stop()
	for {
		p.batches++
		first := len(p.record.Attempts)
		for i := range batchSize {
			queue := p.queue.Name
			if i%2 == 1 {
				queue = p.queue.Transactions
			}
			if !p.publish(node, out, queue, p.batches) {
				p.settleFrom(first, checker.Refused)
				return committed
			}
		}
		if p.rng.IntN(rollbackEvery) == 0 {
			p.settleFrom(first, checker.Refused)
			if ch.TxRollback() != nil {
				return committed
			}
		} else {
			if ch.TxCommit() != nil {
				return committed
			}
			p.settleFrom(first, checker.Confirmed)
			committed++
		}
		select {
		case <-ctx.Done():
			return committed
		case <-tick.C:
		}
	}
}

func (p *producer) settleFrom(first int, outcome checker.Outcome) {
	for i := first; i < len(p.record.Attempts); i++ {
		p.record.Settle(i, outcome, p.load.History.Now())
	}
}
