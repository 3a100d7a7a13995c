package memory

import (
	"bytes"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

const (
	// Message number n has the routing key n%keys, and goes to the queue n%queues.
	queues = 4
	keys   = 1000
	// serial is replaced by a message's number wherever it occurs in the message.
	serial = "@@@@@@@@@"
)

// kind is a kind of waiting message, with its queues.
type kind struct {
	name        string
	goal        int        // bytes of memory for each message, in the benchmark; 0 leaves the kind out
	arguments   amqp.Table // of the queues
	deadLetters bool       // the queues are declared with a dead-letter exchange
	expires     bool       // the messages end up as dead letters
	fanout      bool       // every queue gets every message
	unordered   bool       // only the messages with the same key keep their order
	priorities  bool
	ownKey      bool
	expiration  string
	delay       time.Duration
}

var (
	withDeadLetters = kind{name: "dead-letter-exchange", goal: 16, deadLetters: true}

	kinds = []kind{
		withDeadLetters,
		{name: "plain", goal: 16},
		{name: "own-ttl", goal: 64, expiration: "1" + serial},
		{name: "own-key", goal: 64, ownKey: true, deadLetters: true},
		{name: "delayed", goal: 64, delay: 40 * time.Second},
		{name: "groups", goal: 64, unordered: true, arguments: amqp.Table{"x-message-group-key": "routing-key"}},
		{name: "expiring", deadLetters: true, expires: true, arguments: amqp.Table{"x-message-ttl": 40_000}},
		{name: "fanout-priorities", fanout: true, priorities: true, unordered: true, arguments: amqp.Table{"x-max-priority": 2}},
	}
)

func queueName(q int) string { return fmt.Sprint("waiting-", q) }

// deadName names both the exchange and the queue for a queue's dead letters.
func deadName(q int) string { return fmt.Sprint("dead-", q) }

// block has the frames of one message for each key, which are sent again with other numbers.
type block struct {
	frames  []byte
	serials [keys][]int // the offsets of each message's number
}

func (k kind) block() *block {
	b := new(block)
	for i := range keys {
		at := len(b.frames)
		b.frames = k.appendMessage(b.frames, i)
		for bytes.Contains(b.frames[at:], []byte(serial)) {
			at += bytes.Index(b.frames[at:], []byte(serial))
			b.serials[i] = append(b.serials[i], at)
			at += len(serial)
		}
	}
	return b
}

func (k kind) appendMessage(frames []byte, i int) []byte {
	key := fmt.Sprintf("%d.%d", i%queues, i)
	p := rawclient.Properties{DeliveryMode: 2, Expiration: k.expiration}
	if k.ownKey {
		key += "." + serial
	}
	if k.priorities {
		p.Priority = new(byte(i % 3))
	}
	if k.delay > 0 {
		p.Headers = rawclient.Table{"x-delay": k.delay.Milliseconds()}
		p.MessageID = serial
	}
	frames = rawclient.AppendCall(frames, 1, "basic.publish", "in", key)
	return rawclient.AppendContent(frames, 1, 4096, &p, []byte(bodyPrefix+serial))
}

const bodyPrefix = "order: "

// from returns the frames of the messages from a number on.
func (b *block) from(first int) []byte {
	for i, offsets := range b.serials {
		for _, at := range offsets {
			for digit, n := len(serial)-1, first+i; digit >= 0; digit, n = digit-1, n/10 {
				b.frames[at+digit] = byte('0' + n%10)
			}
		}
	}
	return b.frames
}
