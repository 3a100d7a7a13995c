package differential

import (
	"fmt"
	"math"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// hashedQueues is the number of queues among which a hashing exchange chooses.
const hashedQueues = 7

// playHashing changes the bindings of a hashing exchange, and asks which queue gets each of some random
// messages. The seeds take turns with the ways of hashing.
func playHashing(d *dialogue) {
	kinds := []struct {
		kind      string
		arguments amqp.Table
	}{
		{"x-consistent-hash", nil},
		{"x-modulus-hash", nil},
		{"x-consistent-hash", amqp.Table{"hash-header": "h"}},
		{"x-consistent-hash", amqp.Table{"hash-property": "message_id"}},
		{"x-consistent-hash", amqp.Table{"hash-header": "x-h"}},
		{"x-consistent-hash", amqp.Table{"hash-property": "correlation_id"}},
		{"x-modulus-hash", amqp.Table{"hash-header": "h"}},
		{"x-consistent-hash", amqp.Table{"hash-property": "timestamp"}},
	}
	c, x := d.client("guest"), kinds[d.seed%uint64(len(kinds))]
	exchange := d.later("exchanges", "x"+d.mark)
	c.did("exchange.declare", fmt.Sprint(x.kind, " ", x.arguments),
		c.ch.ExchangeDeclare(exchange, x.kind, true, false, false, false, x.arguments))
	var queues []string
	for i := range hashedQueues {
		queues = append(queues, c.queue(fmt.Sprint("q", i), nil))
	}
	relay := d.later("exchanges", "relay"+d.mark)
	d.must(c.ch.ExchangeDeclare(relay, "fanout", true, false, false, false, nil))
	d.must(c.ch.QueueBind(queues[0], "", relay, false, nil))
	for round := range 3 {
		for range 9 - 3*round {
			c.changeBinding(exchange, oneOf(d, queues[1:]...), relay)
		}
		c.noteChoices(exchange, queues)
	}
}

// changeBinding binds or unbinds a queue or the exchange relay, or replaces the queue.
func (c *client) changeBinding(exchange, queue, relay string) {
	weight := oneOf(c.d, "1", "1", "1", "2", "10", "1000")
	switch n := c.d.IntN(14); {
	case n < 9:
		c.did("queue.bind", queue+" "+weight, c.ch.QueueBind(queue, weight, exchange, false, nil))
	case n < 12:
		c.did("queue.unbind", queue+" "+weight, c.ch.QueueUnbind(queue, weight, exchange, nil))
	case n < 13:
		c.did("exchange.bind", weight, c.ch.ExchangeBind(relay, weight, exchange, false, nil))
	default:
		_, err := c.ch.QueueDelete(queue, false, false, false)
		c.did("queue.delete", queue, err)
		c.queue(strings.TrimSuffix(queue, c.d.mark), nil)
	}
}

// noteChoices publishes random messages, and records the number of each one's queue, or a dash.
func (c *client) noteChoices(exchange string, queues []string) {
	d, choices := c.d, []byte(strings.Repeat("-", 60))
	var confirms []*amqp.DeferredConfirmation
	for i := range choices {
		confirm, err := c.ch.PublishWithDeferredConfirm(exchange, d.hashedText(), false, false, d.hashedMessage(byte(i)))
		d.must(err)
		confirms = append(confirms, confirm)
	}
	for _, confirm := range confirms {
		_, err := confirm.WaitContext(d.ctx)
		d.must(err)
	}
	for i, queue := range queues {
		q, err := c.ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		d.must(err)
		messages, err := c.ch.Consume(queue, queue, true, false, false, false, nil)
		d.must(err)
		for range q.Messages {
			m, open := <-messages
			if !open {
				d.must(amqp.ErrClosed)
			}
			choices[m.Body[0]] = '0' + byte(i)
		}
		d.must(c.ch.Cancel(queue, false))
	}
	d.note("queues of the messages", "", string(choices))
}

func (d *dialogue) hashedMessage(number byte) amqp.Publishing {
	m := amqp.Publishing{Body: []byte{number}, Headers: amqp.Table{}}
	if d.chance(90) {
		m.MessageId = d.hashedText()
		m.CorrelationId = d.hashedText()
		m.Timestamp = time.Unix(d.Int64N(1<<32), 0)
		m.Headers["h"] = d.hashedValue(2)
		m.Headers["x-h"] = d.hashedValue(2)
	}
	for _, name := range []string{"CC", "BCC"} {
		if d.chance(10) {
			m.Headers[name] = []any{d.hashedText(), d.hashedText()}
		}
	}
	return m
}

func (d *dialogue) hashedText() string {
	var text strings.Builder
	for range d.IntN(oneOf(d, 5, 30, 100)) {
		text.WriteRune(oneOf(d, 'a'+d.Int32N(26), '0'+d.Int32N(10), '.', 'é'))
	}
	return text.String()
}

// hashedValue returns a header's value of any type. A table has one field, because the library does not
// keep their order. RabbitMQ 4.2 closes the connection if the value is an empty array or table.
func (d *dialogue) hashedValue(depth int) any {
	if depth > 0 && d.chance(40) {
		inner := d.hashedValue(depth - 1)
		return oneOf[any](d, []any{inner, "more"}, amqp.Table{d.hashedText(): inner}, []any{[]any{}, inner}, []any{[]any{inner, inner}})
	}
	n := oneOf(d, d.Int64N(100), -d.Int64N(100), int64(d.Uint64()), d.Int64N(1<<30), 1<<27, -(1 << 27), 1<<27-1, math.MinInt64)
	return oneOf[any](d, d.hashedText(), d.hashedText(), []byte(d.hashedText()), n, n, int32(n), int16(n), int8(n), uint8(n), n%2 == 0, nil,
		float32(n)/8, float64(n)/3, amqp.Decimal{Scale: 2, Value: int32(n)}, time.Unix(d.Int64N(1<<32), 0))
}
