package upgrade

import (
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// named is a session stored in a data directory. It has a consumer with unsettled deliveries, an
// exclusive queue and deduplication state.
type named struct {
	id       string
	inflight string // x-session-inflight
	attached bool   // the connection is still open when the directory is archived
}

var sessions = []named{{"attached", "redeliver", true}, {"detached", "redeliver", false}, {"keeping", "keep", false}}

const (
	sessionPrefetch = 4
	sessionMessages = 6 // messages published to a session's queue
)

// settled are the tags that a session has acknowledged of its first deliveries.
var settled = map[uint64]bool{1: true, 3: true}

func (s named) queue() string { return "work-" + s.id }
func (s named) own() string   { return "own-" + s.id }

// dial attaches to the session and returns its channel 1.
func (s named) dial(url string) (*amqp.Connection, *amqp.Channel, error) {
	conn, err := amqp.DialConfig(url, amqp.Config{Properties: amqp.Table{
		"x-session-id": s.id, "x-session-expiry": int64(86400), "x-session-on-close": "keep", "x-session-inflight": s.inflight,
	}})
	if err != nil {
		return nil, nil, err
	}
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Qos(sessionPrefetch, 0, false)
	}
	return conn, ch, err
}

// publishOnce publishes a message that the session deduplicates. It is sent when the session
// begins, and again when it resumes.
func (s named) publishOnce(ch *amqp.Channel) error {
	headers := amqp.Table{"x-pub-name": "counter", "x-pub-seq": int64(7)}
	return publish(ch, "", "once", amqp.Publishing{Headers: headers, Body: []byte("once, of " + s.id)})
}

// leave begins the session, and either closes its connection or appends it to open.
func (s named) leave(url string, open []*amqp.Connection) ([]*amqp.Connection, error) {
	conn, err := s.begin(url)
	if err != nil {
		return open, fmt.Errorf("session %s: %w", s.id, err)
	}
	if s.attached {
		return append(open, conn), nil
	}
	return open, conn.Close()
}

// begin makes the session and leaves it with deliveries in flight.
func (s named) begin(url string) (*amqp.Connection, error) {
	conn, ch, err := s.dial(url)
	if err != nil {
		return nil, err
	}
	if _, err := ch.QueueDeclare(s.own(), false, false, true, false, nil); err != nil {
		return nil, err
	}
	if _, err := ch.QueueDeclare(s.queue(), true, false, false, false, nil); err != nil {
		return nil, err
	}
	if err := publish(ch, "", s.own(), amqp.Publishing{Body: []byte("for its eyes only")}); err != nil {
		return nil, err
	}
	for i := range sessionMessages {
		if err := publish(ch, "", s.queue(), amqp.Publishing{Body: fmt.Append(nil, "work ", i+1)}); err != nil {
			return nil, err
		}
	}
	known := amqp.Publishing{Headers: amqp.Table{"x-dedup-id": "one"}, Body: []byte("known for a day, of " + s.id)}
	if err := errors.Join(s.publishOnce(ch), publish(ch, "", "once", known)); err != nil {
		return nil, err
	}
	deliveries, err := ch.Consume(s.queue(), "consumer", false, false, false, false, nil)
	if err != nil {
		return nil, err
	}
	for range sessionPrefetch + len(settled) {
		d, err := next(deliveries)
		if err != nil {
			return nil, err
		}
		if settled[d.DeliveryTag] {
			if err := d.Ack(false); err != nil {
				return nil, err
			}
		}
	}
	_, err = ch.QueueDeclarePassive(s.queue(), true, false, false, false, nil) // the acks are committed
	return conn, err
}

func next(deliveries <-chan amqp.Delivery) (amqp.Delivery, error) {
	select {
	case d, open := <-deliveries:
		if !open {
			return d, fmt.Errorf("the channel was closed")
		}
		return d, nil
	case <-time.After(harness.Timeout):
		return amqp.Delivery{}, fmt.Errorf("no delivery within %v", harness.Timeout)
	}
}

// resume attaches to the session again, settles all that it holds and writes down what comes.
func (s named) resume(url string, tell func(format string, arguments ...any)) error {
	conn, ch, err := s.dial(url)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	status, _, err := ch.Get("amq.session", true)
	if err != nil {
		return err
	}
	held, err := ch.QueueDeclarePassive("amq.session", true, false, false, false, nil)
	if err != nil {
		return err
	}
	tell("session %s: %v, %d in flight", s.id, status.Headers["x-session-state"], held.Messages)
	if err := s.publishOnce(ch); err != nil {
		return err
	}
	if s.inflight == "keep" {
		for tag := range uint64(sessionPrefetch + len(settled)) {
			if !settled[tag+1] {
				err = ch.Ack(tag+1, false)
			}
			if err != nil {
				return err
			}
		}
	} else if err := s.settleAll(ch, tell); err != nil {
		return err
	}
	d, _, err := ch.Get(s.own(), true)
	if err != nil {
		return err
	}
	left, err := ch.QueueDeclarePassive("amq.session", true, false, false, false, nil)
	tell("session %s: own queue has %q; %d in flight in the end", s.id, d.Body, left.Messages)
	return err
}

// settleAll consumes again and acknowledges what is in flight, by the tags that it had.
func (s named) settleAll(ch *amqp.Channel, tell func(format string, arguments ...any)) error {
	deliveries, err := ch.Consume(s.queue(), "consumer", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for range sessionMessages - len(settled) {
		d, err := next(deliveries)
		if err != nil {
			return err
		}
		tell("session %s: tag %d is %q, redelivered %v", s.id, d.DeliveryTag, d.Body, d.Redelivered)
		if err := d.Ack(false); err != nil {
			return err
		}
	}
	return nil
}
