package simulation

import (
	"cmp"
	"context"
	"strconv"
	"sync"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// eventsOpener connects a client that publishes to the queue "events", and asks for no answer.
type eventsOpener func(n *Node, vhost string) (publish func(body string) error, disconnect func(), err error)

func (n *Node) openUnconfirmed(vhost string) (publish func(string) error, disconnect func(), err error) {
	return openUnconfirmedOn(n.dialAMQP(vhost, nil))
}

func openUnconfirmedOn(conn *amqp.Connection, dialErr error) (publish func(string) error, disconnect func(), err error) {
	if dialErr != nil {
		return nil, nothing, dialErr
	}
	ch, err := conn.Channel()
	publish = func(body string) error {
		return ch.Publish("", "events", false, false, amqp.Publishing{Body: []byte(body)})
	}
	return publish, func() { _ = conn.Close() }, err
}

func (n *Node) openPresettled(vhost string) (publish func(string) error, disconnect func(), err error) {
	ctx := context.Background()
	socket, err := n.world.Clients.DialContext(ctx, "tcp", n.Name+amqpPort)
	if err != nil {
		return nil, nothing, err
	}
	conn, session, err := beginV10(ctx, socket, cmp.Or(vhost, "/"))
	if err != nil {
		return nil, func() { _ = socket.Close() }, err
	}
	sender, err := session.NewSender(ctx, "/queues/events", &amqp10.SenderOptions{SettlementMode: amqp10.SenderSettleModeSettled.Ptr()})
	publish = func(body string) error { return sender.Send(ctx, amqp10.NewMessage([]byte(body)), nil) }
	return publish, func() { _ = conn.Close() }, err
}

// publishWithoutConfirm makes the client one of those that a stop closes if it ends their quorum.
func (c scriptedClient) publishWithoutConfirm() {
	ch, err := c.conn.Channel()
	c.world.Must("open a channel", err)
	c.world.Must("publish", ch.Publish("", "nowhere", false, false, amqp.Publishing{}))
}

// publishUnconfirmed publishes numbers to the new queue "events", and reconnects at once. The result stops that, and
// returns the numbers that were sent before the publisher saw a close.
func (n *Node) publishUnconfirmed(open eventsOpener, vhost string) (stop func() (sent []string)) {
	const interval = 5 * time.Millisecond
	n.openClient(vhost).declare("classic", "events")
	var sent []string
	stopped, done := make(chan struct{}), make(chan struct{})
	goesOn := func() bool {
		select {
		case <-stopped:
			return false
		case <-time.After(interval):
			return true
		}
	}
	go func() {
		defer close(done)
		for goesOn() {
			publish, disconnect, err := open(n, vhost)
			for err == nil && goesOn() {
				body := strconv.Itoa(len(sent))
				if err = publish(body); err == nil {
					sent = append(sent, body)
				}
			}
			disconnect()
		}
	}()
	return func() []string {
		close(stopped)
		<-done
		return sent
	}
}

// wantEvents checks that the queue "events" has exactly the sent messages, in their order.
func (n *Node) wantEvents(vhost string, sent []string) {
	deliveries := n.openClient(vhost).subscribe("events", true)
	var stored []string
	for len(stored) == 0 || stored[len(stored)-1] != sent[len(sent)-1] {
		stored = append(stored, string(nextFrom(n.world, "a message", deliveries).Body))
	}
	for i, body := range stored {
		if i >= len(sent) || body != sent[i] {
			n.world.Errorf("%d messages were sent; the queue has %d, with message %s at position %d", len(sent), len(stored), body, i)
			return
		}
	}
}

// wantNoLossBy checks that a publisher without confirms at this node loses nothing, if stop ends its vhost's quorum
// for a long time.
func (n *Node) wantNoLossBy(vhost string, stop func()) {
	n.wantNoLossOf((*Node).openUnconfirmed, vhost, stop)
}

func (n *Node) wantNoLossOf(open eventsOpener, vhost string, stop func()) {
	stopPublisher := n.publishUnconfirmed(open, vhost)
	time.Sleep(2 * time.Second)
	stop()
	time.Sleep(20 * time.Second)
	n.Site.Start()
	n.world.AwaitReady()
	time.Sleep(noticeTime)
	n.wantEvents(vhost, stopPublisher())
}

// beginStop starts to stop the nodes, all at once. The result waits until they have stopped.
func beginStop(nodes ...*Node) (wait func()) {
	var stopping sync.WaitGroup
	for _, n := range nodes {
		stopping.Go(n.Stop)
	}
	return stopping.Wait
}
