package upgrade

import (
	"errors"
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// grouped is a queue with message groups. A session of the same name holds group A.
type grouped struct {
	queue, kind, key string
	inFlight         int
}

var groupedQueues = []grouped{
	{"by-routing-key", "classic", "routing-key", 1},
	{"by-header", "quorum", "header:account", 3},
	{"by-group-id", "classic", "group-id", 2},
}

// groupLength is the number of messages that each group gets.
const groupLength = 5

func addGroups(n *harness.Node, vhost string) error {
	for _, g := range groupedQueues {
		if err := errors.Join(inVhost(n, vhost, g.declare), inSession(n, vhost, g.queue, g.hold)); err != nil {
			return err
		}
	}
	return nil
}

func (g grouped) declare(ch *amqp.Channel) error {
	_, err := ch.QueueDeclare(g.queue, true, false, false, false, amqp.Table{
		"x-queue-type":              g.kind,
		"x-message-group-key":       g.key,
		"x-message-group-in-flight": g.inFlight,
		"x-consumer-timeout-action": "release",
	})
	return errors.Join(err,
		ch.ExchangeDeclare(g.queue, "fanout", true, false, false, false, nil),
		ch.QueueBind(g.queue, "", g.queue, false, nil),
	)
}

// fill publishes a group's messages. Each has the key in all three places.
func (g grouped) fill(ch *amqp.Channel, key string) (err error) {
	for i := range groupLength {
		p := amqp.Publishing{Headers: amqp.Table{"account": key}, AppId: key, Body: fmt.Append(nil, key, " ", i+1)}
		err = errors.Join(err, publish(ch, g.queue, key, p))
	}
	return err
}

// consume starts the session's consumer, and returns as many deliveries as a group can have in flight.
func (g grouped) consume(ch *amqp.Channel) (held []amqp.Delivery, more <-chan amqp.Delivery, err error) {
	if err := ch.Qos(g.inFlight, 0, false); err != nil {
		return nil, nil, err
	}
	more, err = ch.Consume(g.queue, "holder", false, false, false, false, nil)
	for err == nil && len(held) < g.inFlight {
		var d amqp.Delivery
		d, err = next(more)
		held = append(held, d)
	}
	return held, more, err
}

// hold takes the first messages of group A, requeues them one by one and gets them again. It then
// adds two groups that wait.
func (g grouped) hold(ch *amqp.Channel) error {
	if err := g.fill(ch, "A"); err != nil {
		return err
	}
	held, more, err := g.consume(ch)
	if err != nil {
		return err
	}
	for _, d := range held {
		if err := d.Reject(true); err != nil {
			return err
		}
	}
	for range held {
		if _, err := next(more); err != nil {
			return err
		}
	}
	return errors.Join(g.fill(ch, "B"), g.fill(ch, "C"))
}

// resumeGroups records the groups that other clients get while the sessions are away. It then
// resumes the sessions, and acknowledges their deliveries.
func resumeGroups(n *harness.Node, vhost string, tell func(string, ...any)) error {
	if err := inVhost(n, vhost, func(ch *amqp.Channel) error { return tellGroups(ch, vhost, tell) }); err != nil {
		return err
	}
	for _, g := range groupedQueues {
		if err := inSession(n, vhost, g.queue, func(ch *amqp.Channel) error {
			held, _, err := g.consume(ch)
			if err := errors.Join(err, ch.Cancel("holder", false)); err != nil {
				return err
			}
			for _, d := range held {
				tell("vhost %s: the holder of queue %s has %q with tag %d", vhost, g.queue, d.Body, d.DeliveryTag)
			}
			return held[len(held)-1].Ack(true)
		}); err != nil {
			return err
		}
	}
	return nil
}

// tellGroups takes the messages of all free groups, and records each group's order.
func tellGroups(ch *amqp.Channel, vhost string, tell func(string, ...any)) error {
	for _, g := range groupedQueues {
		numbers := map[string][]string{}
		d, ok, err := ch.Get(g.queue, true)
		for ; ok; d, ok, err = ch.Get(g.queue, true) {
			key, number, _ := strings.Cut(string(d.Body), " ")
			numbers[key] = append(numbers[key], number)
		}
		if err != nil {
			return err
		}
		tell("vhost %s: queue %s has the free groups %v", vhost, g.queue, numbers)
	}
	return nil
}
