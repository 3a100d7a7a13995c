package resume

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// queueModel is a broker's queue with one Consumer, and the application that uses that Consumer.
type queueModel struct {
	t        *testing.T
	rng      *rand.Rand
	consumer *Consumer

	ready   []uint64          // the numbers of the messages in the queue
	unacked map[uint64]uint64 // the numbers of the session's deliveries, by tag
	owed    []uint64          // the tags that the broker must send again
	lastTag uint64

	inHand map[uint64]uint64 // the numbers of the application's deliveries, by handle
	seen   map[uint64]bool   // the messages that the application has received
	done   map[uint64]bool   // the messages that the application has acknowledged
}

// modelChannel is one connection's channel to a queueModel.
type modelChannel struct {
	*queueModel
	broken bool // the connection is lost, although the Consumer may not know that yet
}

func (c *modelChannel) Ack(tag uint64, _ bool) error {
	if c.broken {
		return nil
	}
	if number, known := c.unacked[tag]; known && !c.done[number] {
		c.t.Fatalf("tag %d removes message %d, which the application has not acknowledged", tag, number)
	}
	delete(c.unacked, tag)
	return nil
}

func (c *modelChannel) Nack(tag uint64, _, _ bool) error {
	c.t.Fatalf("tag %d is rejected, although the application only acknowledges", tag)
	return nil
}

// connect gives the Consumer a new channel. Unless the session is resumed, the broker requeues its
// deliveries, and tags start again at 1.
func (m *queueModel) connect(how EventKind) *modelChannel {
	m.owed = slices.Sorted(maps.Keys(m.unacked))
	if how != Resumed {
		m.ready = append(m.ready, slices.Sorted(maps.Values(m.unacked))...)
		m.rng.Shuffle(len(m.ready), func(i, j int) { m.ready[i], m.ready[j] = m.ready[j], m.ready[i] })
		clear(m.unacked)
		m.owed = nil
		m.lastTag = 0
	}
	ch := &modelChannel{queueModel: m}
	m.consumer.ledger.attach(how, time.Now())
	m.consumer.ch = ch
	return ch
}

// deliver sends the next message, if there is one.
func (c *modelChannel) deliver() {
	if len(c.owed) == 0 && len(c.ready) > 0 {
		c.lastTag++
		c.unacked[c.lastTag] = c.ready[0]
		c.ready = c.ready[1:]
		c.owed = append(c.owed, c.lastTag)
	}
	if len(c.owed) == 0 {
		return
	}
	tag := c.owed[0]
	c.owed = c.owed[1:]
	if number, known := c.unacked[tag]; known && !c.broken {
		c.consumer.take(c, &amqp.Delivery{DeliveryTag: tag, Headers: amqp.Table{headerNumber: int64(number)}, Body: []byte{byte(number)}})
	}
}

// work lets the application receive its waiting deliveries, and acknowledge one of those that it has.
func (m *queueModel) work() {
	for _, d := range m.consumer.waiting {
		number := uint64(d.Body[0])
		if m.seen[number] {
			m.t.Fatalf("the application got message %d twice", number)
		}
		m.seen[number] = true
		m.inHand[d.DeliveryTag] = number
	}
	m.consumer.waiting = nil
	if len(m.inHand) == 0 {
		return
	}
	handle := slices.Sorted(maps.Keys(m.inHand))[m.rng.IntN(len(m.inHand))]
	m.done[m.inHand[handle]] = true
	delete(m.inHand, handle)
	if err := m.consumer.Ack(handle, false); err != nil {
		m.t.Fatal(err)
	}
}

func TestTheBrokerRemovesExactlyTheMessagesThatTheApplicationAcknowledges(t *testing.T) {
	const messages = 40
	rng := rand.New(rand.NewPCG(1, 0))
	for range 100 {
		m := &queueModel{
			t: t, rng: rng, consumer: &Consumer{ledger: newLedger(time.Hour)},
			unacked: map[uint64]uint64{}, inHand: map[uint64]uint64{}, seen: map[uint64]bool{}, done: map[uint64]bool{},
		}
		for number := range uint64(messages) {
			m.ready = append(m.ready, number)
		}
		ch := m.connect(Attached)
		for range 200 {
			switch n := rng.IntN(20); {
			case n == 0:
				ch.broken = true
			case n < 4 && ch.broken:
				ch = m.connect([]EventKind{Attached, Resumed, Promoted}[rng.IntN(3)])
			case n < 14:
				ch.deliver()
			default:
				m.work()
			}
		}
		ch = m.connect(Resumed)
		for range 2 * messages {
			ch.deliver()
			m.work()
		}
		if len(m.done) != messages || len(m.ready)+len(m.unacked) > 0 {
			t.Fatalf("the application has acknowledged %d of %d messages, and the broker still has %v and %v",
				len(m.done), messages, m.ready, m.unacked)
		}
	}
}
