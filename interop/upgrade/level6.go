package upgrade

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// hasLevel6 reports whether the release has feature level 6: exact sessions, delivery times, the exchange
// type x-jms-topic, positions in streams that outlive a consumer, and batches of routing keys and deaths.
func (r Release) hasLevel6() bool { return r.hasLevel5() && r.Version != "0.5.0" }

// letterBacklog is enough dead letters for the state machine to pack them.
const letterBacklog = 1500

var level6Queues = map[string]amqp.Table{
	"scheduled": {"x-queue-type": "quorum"},
	"selected":  nil,
	"overflow":  {"x-max-length": 0, "x-dead-letter-exchange": "packing"},
	"packed":    {"x-dead-letter-exchange": "amq.direct"},
}

// addLevel6 adds the state of feature level 6 to a vhost, except for exact sessions and streams.
func addLevel6(n *harness.Node, vhost string) error {
	return inVhost(n, vhost, func(ch *amqp.Channel) error {
		for name, arguments := range level6Queues {
			if _, err := ch.QueueDeclare(name, true, false, false, false, arguments); err != nil {
				return err
			}
		}
		return errors.Join(addScheduled(ch), addJMSTopic(ch), addLetterBacklog(ch))
	})
}

// useLevel6 reads the state that addLevel6 has added.
func useLevel6(n *harness.Node, vhost string, tell func(string, ...any)) error {
	return inVhost(n, vhost, func(ch *amqp.Channel) error {
		for _, colour := range []string{"red", "blue"} {
			if err := publish(ch, "jms", "key", amqp.Publishing{Headers: amqp.Table{"colour": colour}, Body: []byte(colour)}); err != nil {
				return err
			}
		}
		for _, queue := range []string{"scheduled", "selected"} {
			bodies, err := getBodies(ch, queue)
			if err != nil {
				return err
			}
			tell("vhost %s: queue %s has %q", vhost, queue, bodies)
		}
		return checkLetterBacklog(ch)
	})
}

func addScheduled(ch *amqp.Channel) error {
	later := identified("in five years")
	later.Headers = amqp.Table{"x-opt-delivery-time": time.Now().UnixMilli() + decade/2}
	return errors.Join(publish(ch, "", "scheduled", later), publish(ch, "", "scheduled", identified("at once")))
}

func addJMSTopic(ch *amqp.Channel) error {
	return errors.Join(
		ch.ExchangeDeclare("jms", "x-jms-topic", true, false, false, false, nil),
		ch.QueueBind("selected", "key", "jms", false, amqp.Table{"rjms_erlang_selector": `{'=',{'ident',<<"colour">>},<<"blue">>}.`}),
	)
}

// addLetterBacklog fills a queue with dead letters, each with its own routing key.
func addLetterBacklog(ch *amqp.Channel) error {
	err := errors.Join(
		ch.ExchangeDeclare("overflowing", "fanout", true, false, false, false, nil),
		ch.ExchangeDeclare("packing", "fanout", true, false, false, false, nil),
		ch.QueueBind("overflow", "", "overflowing", false, nil),
		ch.QueueBind("packed", "", "packing", false, nil),
	)
	for i := 1; i < letterBacklog && err == nil; i++ {
		err = ch.Publish("overflowing", strconv.Itoa(i), false, false, amqp.Publishing{})
	}
	return errors.Join(err, publish(ch, "overflowing", strconv.Itoa(letterBacklog), amqp.Publishing{}))
}

func checkLetterBacklog(ch *amqp.Channel) error {
	deliveries, err := ch.Consume("packed", "", true, false, false, false, nil)
	for i := 1; i <= letterBacklog && err == nil; i++ {
		var d amqp.Delivery
		d, err = next(deliveries)
		if err == nil && (d.RoutingKey != strconv.Itoa(i) || d.Headers["x-first-death-reason"] != "maxlen") {
			return fmt.Errorf("dead letter %d has the routing key %q and the headers %v", i, d.RoutingKey, d.Headers)
		}
	}
	return err
}

// addBookmark leaves a session's position in a stream. A vhost with a stream cannot move.
func addBookmark(n *harness.Node) error {
	return inVhost(n, unmoved, func(ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare("bookmarked", true, false, false, false, amqp.Table{"x-queue-type": "stream"}); err != nil {
			return err
		}
		_, err := readFromBookmark(n, "before the close")
		return errors.Join(err, publish(ch, "", "bookmarked", identified("after the close")))
	})
}

func useBookmark(n *harness.Node, tell func(string, ...any)) error {
	first, err := readFromBookmark(n, "after the resume")
	tell("stream bookmarked: the reader continues with %q", first)
	return err
}

// readFromBookmark starts a session's stream consumer, and publishes a message. It acknowledges and returns the
// first delivery, and then ends the consumer and the connection cleanly.
func readFromBookmark(n *harness.Node, body string) (string, error) {
	conn, ch, err := named{id: "bookmark", inflight: "redeliver"}.dial("amqp://guest:guest@" + n.AMQP + "/" + unmoved)
	if err != nil {
		return "", err
	}
	deliveries, err := ch.Consume("bookmarked", "reader", false, false, false, false, nil)
	if err := errors.Join(err, publish(ch, "", "bookmarked", identified(body))); err != nil {
		return "", errors.Join(err, conn.Close())
	}
	d, err := next(deliveries)
	return string(d.Body), errors.Join(err, ch.Ack(d.DeliveryTag, false), ch.Cancel("reader", false), conn.Close())
}
