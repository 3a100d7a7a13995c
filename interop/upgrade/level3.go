package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// hasLevel3 reports whether the release has feature level 3: external users, events, the firehose,
// placement rules, fragments and pairing.
func (r Release) hasLevel3() bool { return r.hasStreams() && r.Version != "0.2.0" }

// classes are vhosts that are named after their durability class. Each has a group of its own.
var classes = []string{"memory", "single"}

const (
	fragmented = "jobs"
	traced     = "traced"
	// jobsEach is the number of messages that each of the two fragments gets.
	jobsEach = 3
)

// classRules are the placement rules of classes.
const classRules = `"memory":{"vhosts":"^memory$","sync":"memory"},"single":{"vhosts":"^single$","replicas":1}`

// request is a call of the HTTP API. Its path follows /api/.
type request struct{ method, path, body string }

// sendAll sends the requests in order. It repeats a failed one, because a placement rule's group
// takes a moment to start.
func sendAll(n *harness.Node, requests ...request) error {
	for _, r := range requests {
		if err := harness.Await(harness.Timeout, func(ctx context.Context) error {
			_, err := n.Do(ctx, r.method, "/api/"+r.path, strings.NewReader(r.body))
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// level3Settings are put into a primary by its HTTP API, in this order.
var level3Settings = []request{
	{"PUT", "global-parameters/placement", `{"value":{` + classRules + `}}`},
	{"PUT", "vhosts/memory", `{}`},
	{"PUT", "vhosts/single", `{}`},
	{"PUT", "vhosts/" + fragmented, `{"fragments":2}`},
	{"PUT", "vhosts/" + traced, `{"tracing":true}`},
	{"PUT", "queues/" + traced + "/firehose", `{"durable":true}`},
	{"POST", "bindings/" + traced + "/e/amq.rabbitmq.trace/q/firehose", `{"routing_key":"publish.#"}`},
	{"PUT", "queues/%2F/created-users", `{"durable":true}`},
	{"PUT", "queues/%2F/deleted-users", `{"durable":true}`},
	{"POST", "bindings/%2F/e/amq.rabbitmq.event/q/created-users", `{"routing_key":"user.created"}`},
	{"POST", "bindings/%2F/e/amq.rabbitmq.event/q/deleted-users", `{"routing_key":"user.deleted"}`},
	{"PUT", "users/visitor", `{"password":"secret","tags":""}`},
	{"PUT", "parameters/federation-upstream/second/up", `{"value":{"uri":"amqp:///%2F"}}`},
	{"PUT", "policies/second/federate", `{"pattern":"^federated$","definition":{"federation-upstream":"up"}}`},
	{"POST", "link/invitations", `{}`},
}

// addLevel3 adds the state of feature level 3, except that of external users. It leaves an AMQP 1.0
// connection with a client id open, which ends with the node.
func addLevel3(ctx context.Context, n *harness.Node) error {
	if err := sendAll(n, level3Settings...); err != nil {
		return err
	}
	for _, vhost := range classes {
		if err := inVhost(n, vhost, func(ch *amqp.Channel) error { return addWork(ch, vhost, 1) }); err != nil {
			return err
		}
	}
	if err := inVhost(n, fragmented, func(ch *amqp.Channel) error { return fillFragments(n, ch) }); err != nil {
		return err
	}
	if _, err := amqp10.Dial(ctx, n.URL(), &amqp10.ConnOptions{ContainerID: "a client id"}); err != nil {
		return err
	}
	return harness.Await(harness.Timeout, func(ctx context.Context) error {
		if q, err := n.Queue(ctx, "created-users"); err != nil || q.Messages != 1 {
			return fmt.Errorf("%d events of created users, want 1: %w", q.Messages, err)
		}
		return nil
	})
}

// inVhost calls f with the channel of a new connection.
func inVhost(n *harness.Node, vhost string, f func(*amqp.Channel) error) error {
	conn, err := amqp.DialConfig(n.URL(), amqp.Config{Vhost: vhost})
	if err != nil {
		return fmt.Errorf("vhost %s: %w", vhost, err)
	}
	ch, err := conn.Channel()
	if err == nil {
		err = f(ch)
	}
	if err := errors.Join(err, conn.Close()); err != nil {
		return fmt.Errorf("vhost %s: %w", vhost, err)
	}
	return nil
}

// addWork declares the queue "work" and publishes numbered messages to it.
func addWork(ch *amqp.Channel, text string, count int) error {
	_, err := ch.QueueDeclare("work", true, false, false, false, nil)
	for i := 0; i < count && err == nil; i++ {
		err = publish(ch, "", "work", amqp.Publishing{Body: fmt.Append(nil, text, " ", i+1)})
	}
	return err
}

// fillFragments publishes to both fragments, and takes more from the first than it was given. A
// second connection gets the other fragment.
func fillFragments(n *harness.Node, first *amqp.Channel) error {
	if err := errors.Join(
		addWork(first, "first", jobsEach), inVhost(n, fragmented, func(ch *amqp.Channel) error { return addWork(ch, "second", jobsEach) }),
	); err != nil {
		return err
	}
	for range jobsEach + 1 {
		if _, err := awaitMessage(first, "work"); err != nil {
			return err
		}
	}
	return nil
}

// awaitMessage gets a message from a queue, and waits for one if the queue is empty.
func awaitMessage(ch *amqp.Channel, queue string) (d amqp.Delivery, err error) {
	err = harness.Await(harness.Timeout, func(context.Context) error {
		var ok bool
		if d, ok, err = ch.Get(queue, true); err == nil && !ok {
			return fmt.Errorf("queue %s is empty", queue)
		}
		return err
	})
	return d, err
}

// useLevel3 reads the vhosts with the test data of feature level 3, and causes an event and a
// traced message.
func useLevel3(ctx context.Context, n *harness.Node, tell func(string, ...any)) error {
	for _, vhost := range slices.Concat(classes, []string{fragmented}) {
		if err := tellWork(n, vhost, tell); err != nil {
			return err
		}
	}
	if _, err := n.Do(ctx, "DELETE", "/api/users/visitor", nil); err != nil {
		return err
	}
	return errors.Join(
		inVhost(n, "/", func(ch *amqp.Channel) error {
			d, err := awaitMessage(ch, "deleted-users")
			tell("event %s: %v", d.RoutingKey, d.Headers["name"])
			return err
		}),
		inVhost(n, traced, func(ch *amqp.Channel) error {
			if err := publish(ch, "amq.direct", "key", amqp.Publishing{Body: []byte("traced")}); err != nil {
				return err
			}
			d, err := awaitMessage(ch, "firehose")
			tell("firehose %s: %s", d.RoutingKey, d.Body)
			return err
		}),
	)
}

// tellWork records the result of describeWork. On another boot of the host, a killed node assumes a
// loss of power. A group with the durability class "memory" or "confirmed" then closes its first
// clients.
func tellWork(n *harness.Node, vhost string, tell func(string, ...any)) error {
	return harness.Await(harness.Timeout, func(ctx context.Context) error {
		lines, err := describeWork(ctx, n, vhost)
		if err == nil {
			tell("%s", lines)
		}
		return err
	})
}

// describeWork returns a vhost's class, its groups and the messages of its queue "work", which stay
// there. Fragments keep no order among their messages.
func describeWork(ctx context.Context, n *harness.Node, vhost string) (string, error) {
	var v struct {
		Class  string
		Groups []uint64
	}
	if err := n.Get(ctx, "/api/vhosts/"+vhost, &v); err != nil {
		return "", err
	}
	count := 1
	if vhost == fragmented {
		count = jobsEach - 1
	}
	var bodies []string
	err := inVhost(n, vhost, func(ch *amqp.Channel) (err error) {
		bodies, err = getBodies(ch, "work")
		return err
	})
	if err == nil && len(bodies) < count {
		err = fmt.Errorf("vhost %s has the messages %q, want %d", vhost, bodies, count)
	}
	slices.Sort(bodies)
	const format = "vhost %s: class %s, fragments in the groups %v\nvhost %[1]s: %[4]q, more: %v"
	return fmt.Sprintf(format, vhost, v.Class, v.Groups, bodies, len(bodies) > count), err
}

// getBodies returns the bodies of a queue's messages, and acknowledges none.
func getBodies(ch *amqp.Channel, queue string) (bodies []string, err error) {
	for {
		d, ok, err := ch.Get(queue, false)
		if err != nil || !ok {
			return bodies, err
		}
		bodies = append(bodies, string(d.Body))
	}
}
