package simulation

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
)

var errUnconfirmed = errors.New("the message was not confirmed")

// dialAMQP connects a client to a vhost of the node. The empty name is the default vhost.
func (n *Node) dialAMQP(vhost string, properties amqp.Table) (*amqp.Connection, error) {
	dial := func(network, address string) (net.Conn, error) {
		return n.world.Clients.DialContext(context.Background(), network, address)
	}
	return amqp.DialConfig(n.AMQPURL()+vhost, amqp.Config{Dial: dial, Properties: properties})
}

// hangUp closes a connection, whether or not the broker responds.
func hangUp(conn *amqp.Connection) { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }

// admitsClient returns nil if a client can open the default vhost on the node.
func (n *Node) admitsClient() error {
	conn, err := n.dialAMQP("", nil)
	if err == nil {
		hangUp(conn)
	}
	return err
}

// scriptedClient is a channel with confirms and a prefetch, on a connection of its own.
type scriptedClient struct {
	*amqp.Channel
	conn  *amqp.Connection
	world *World
}

// openClient connects a client that stays until the simulation ends.
func (n *Node) openClient(vhost string) scriptedClient { return n.openClientWith(vhost, nil) }

// openClientWith connects a client with the given client properties. It stays until the simulation
// ends.
func (n *Node) openClientWith(vhost string, properties amqp.Table) scriptedClient {
	w := n.world
	conn, err := n.dialAMQP(vhost, properties)
	w.Must("connect to "+n.Name, err)
	return scriptedClientOn(w, conn)
}

// openClientBehindSidecar is openClient for a client with its own sidecar.
func (n *Node) openClientBehindSidecar(vhost string) scriptedClient {
	w, s := n.world, n.startSidecar(n.Name)
	conn, err := amqp.DialConfig(n.AMQPURL()+vhost, amqp.Config{Dial: func(_, _ string) (net.Conn, error) {
		return w.Clients.DialContext(context.Background(), "unix", s.socket)
	}})
	w.Must("connect through the sidecar", err)
	return scriptedClientOn(w, conn)
}

func scriptedClientOn(w *World, conn *amqp.Connection) scriptedClient {
	w.Cleanup(func() { hangUp(conn) })
	ch, err := conn.Channel()
	w.Must("open a channel", err)
	w.Must("prepare the channel", errors.Join(ch.Confirm(false), ch.Qos(50, 0, false)))
	return scriptedClient{ch, conn, w}
}

func (c scriptedClient) declare(queueType string, names ...string) {
	for _, name := range names {
		_, err := c.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": queueType})
		c.world.Must("declare "+name, err)
	}
}

// send publishes a message without waiting for its confirm.
func (c scriptedClient) send(queue, body string) *amqp.DeferredConfirmation {
	pending, err := c.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: []byte(body)})
	c.world.Must("publish to "+queue, err)
	return pending
}

// store publishes a message, which must be confirmed.
func (c scriptedClient) store(queue, body string) {
	c.world.t.Helper()
	pending := c.send(queue, body)
	nextFrom(c.world, "a confirm", pending.Done())
	if !pending.Acked() {
		c.world.Must("publish to "+queue, errUnconfirmed)
	}
}

func (c scriptedClient) subscribe(queue string, noAck bool) <-chan amqp.Delivery {
	deliveries, err := c.Consume(queue, "", noAck, false, false, false, nil)
	c.world.Must("consume "+queue, err)
	return deliveries
}

// storeWork has the node confirm messages in the queue "work".
func (n *Node) storeWork(messages int) {
	n.world.t.Helper()
	c := n.openClient("")
	defer hangUp(c.conn)
	c.declare("classic", "work")
	for range messages {
		c.store("work", "a job")
	}
}

// nextFrom receives from a channel. After Timeout it ends the run.
func nextFrom[T any](w *World, what string, from <-chan T) (value T) {
	w.t.Helper()
	select {
	case value = <-from:
	case <-time.After(Timeout):
		w.Must("wait for "+what, context.DeadlineExceeded)
	}
	return value
}

// trickle returns the options of the lightest load on a queue: one producer and one consumer.
func trickle(queue string) load.Options {
	return load.Options{Queues: []load.Queue{{Name: queue, Producers: 1, Consumers: 1}}, Rate: 5, Window: 20, Bytes: 64}
}

// startTrafficAt starts producers and consumers that know only some nodes.
func startTrafficAt(nodes []*Node, vhost string, o load.Options) *Traffic {
	w := nodes[0].world
	for _, n := range nodes {
		o.URLs = append(o.URLs, n.AMQPURL()+vhost)
	}
	o.Dial = w.Clients.DialContext
	o.Seed = w.Random("traffic at " + o.URLs[0] + o.Queues[0].Name).Uint64()
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	l, err := load.Start(ctx, o)
	w.Must("start the clients", err)
	w.Cleanup(l.Stop)
	return &Traffic{Load: l, vhost: api.Vhost{Name: vhost}, world: w}
}

// confirmTimes returns the times of a site's confirms after a moment, in ascending order. The
// producers must have stopped.
func (t *Traffic) confirmTimes(s *Site, after time.Time) (times []time.Time) {
	began := time.Now().Add(-time.Duration(t.History.Now()))
	for _, p := range t.History.Producers {
		for _, a := range p.Attempts {
			at := began.Add(time.Duration(a.OutcomeAt))
			ofSite := slices.ContainsFunc(s.Nodes, func(n *Node) bool { return strings.HasPrefix(t.URLs[a.Node], n.AMQPURL()) })
			if a.Outcome == checker.Confirmed && ofSite && at.After(after) {
				times = append(times, at)
			}
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}

// slowestConfirm returns the longest wait for a confirm. The producers must have stopped.
func (t *Traffic) slowestConfirm() (longest time.Duration) {
	for _, p := range t.History.Producers {
		for _, a := range p.Attempts {
			longest = max(longest, time.Duration(a.OutcomeAt-a.At))
		}
	}
	return longest
}

// finishUnbroken stops the clients and checks their messages. It also fails the run if any lost its
// connection.
func (t *Traffic) finishUnbroken() {
	t.world.t.Helper()
	t.AwaitProgress()
	t.Finish()
	if t.Breaks() > 0 {
		t.world.Errorf("%d connections to /%s have ended", t.Breaks(), t.vhost.Name)
	}
}
