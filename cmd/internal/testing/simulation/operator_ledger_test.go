package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	queueVhost  = "shop"
	streamVhost = "events" // of the single class
	ledgerQueue = "kept"

	backlogMessages = 24
	backlogBytes    = 8 << 10 // of each message
	ledgerPace      = 400 * time.Millisecond
)

// confirmedMessage is a message that a cluster has confirmed.
type confirmedMessage struct {
	id, vhost, cluster, node string
	sent, confirmed          time.Time
}

// confirmLedger publishes to both sites all the time, and records each confirm. Nothing is consumed.
type confirmLedger struct {
	world   *World
	web     *Operator
	lastID  atomic.Int64
	stopped atomic.Bool
	running sync.WaitGroup

	mu       sync.Mutex
	messages []confirmedMessage
}

// startLedger stores a backlog in each vhost of the first site, and starts the publishers.
func startLedger(w *World, vhosts []string) *confirmLedger {
	l := &confirmLedger{world: w, web: newOperator(w)}
	l.web.web.Timeout = readTimeout
	w.Cleanup(l.stop)
	for _, vhost := range vhosts {
		first := w.Sites[0].Nodes[0]
		c := first.openClient(vhost)
		c.declare(map[string]string{queueVhost: "classic", streamVhost: "stream"}[vhost], ledgerQueue)
		hangUp(c.conn)
		w.Must("store a backlog", l.publish(first, vhost, backlogMessages, backlogBytes, 0))
		for _, s := range w.Sites {
			nodes := slices.Clone(s.Nodes)
			l.running.Go(func() {
				for turn := 0; !l.stopped.Load(); turn++ {
					_ = l.publish(nodes[turn%len(nodes)], vhost, -1, 16, ledgerPace) // any site may refuse
					time.Sleep(2 * ledgerPace)
				}
			})
		}
	}
	return l
}

func (l *confirmLedger) stop() {
	l.stopped.Store(true)
	l.running.Wait()
}

// dialBriefly connects to a vhost, and gives up on a node that does not answer.
func dialBriefly(n *Node, vhost string) (*amqp.Connection, net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	socket, err := n.world.Clients.DialContext(ctx, "tcp", n.Name+amqpPort)
	if err != nil {
		return nil, nil, err
	}
	giveUp := time.AfterFunc(readTimeout, func() { _ = socket.Close() })
	defer giveUp.Stop()
	conn, err := amqp.DialConfig(n.AMQPURL()+vhost, amqp.Config{Dial: func(_, _ string) (net.Conn, error) { return socket, nil }})
	if err != nil {
		return nil, nil, errors.Join(err, socket.Close())
	}
	return conn, socket, nil
}

// publish sends a number of messages through one connection, or without end if count is negative.
// The connection ends with the node's process, so its confirms come from the cluster that the node
// names once it is open.
func (l *confirmLedger) publish(n *Node, vhost string, count, size int, pace time.Duration) error {
	const confirmTimeout = 8 * time.Second
	conn, socket, err := dialBriefly(n, vhost)
	if err != nil {
		return err
	}
	defer socket.Close()
	giveUp := time.AfterFunc(confirmTimeout, func() { _ = socket.Close() })
	defer giveUp.Stop()
	var link api.Link
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := errors.Join(ch.Confirm(false), l.web.Get(n, "/api/link", &link)); err != nil {
		return err
	}
	for ; count != 0 && !l.stopped.Load(); count-- {
		giveUp.Reset(confirmTimeout)
		id := strconv.FormatInt(l.lastID.Add(1), 10)
		m := confirmedMessage{id: id, vhost: vhost, cluster: link.Cluster, node: n.Name, sent: time.Now()}
		content := amqp.Publishing{MessageId: m.id, Body: make([]byte, size)}
		pending, err := ch.PublishWithDeferredConfirm("", ledgerQueue, false, false, content)
		if err != nil {
			return err
		}
		if !pending.Wait() {
			return errors.New("the message was not confirmed")
		}
		m.confirmed = time.Now()
		l.mu.Lock()
		l.messages = append(l.messages, m)
		l.mu.Unlock()
		time.Sleep(pace)
	}
	return nil
}

// readBack returns the ids of the messages that a node delivers from a vhost. It stops once it has
// the expected ones, or after some seconds without a delivery.
func readBack(n *Node, vhost string, expected []confirmedMessage) (found map[string]bool, err error) {
	const silence = 10 * time.Second
	conn, socket, err := dialBriefly(n, vhost)
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	giveUp := time.AfterFunc(silence, func() { _ = socket.Close() })
	defer giveUp.Stop()
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	var arguments amqp.Table
	if vhost == streamVhost {
		arguments = amqp.Table{"x-stream-offset": "first"}
	}
	if err := ch.Qos(10000, 0, false); err != nil {
		return nil, err
	}
	deliveries, err := ch.Consume(ledgerQueue, "", false, false, false, false, arguments)
	if err != nil {
		return nil, err
	}
	found = map[string]bool{}
	for delivery := range deliveries {
		giveUp.Reset(silence)
		found[delivery.MessageId] = true
		if !slices.ContainsFunc(expected, func(m confirmedMessage) bool { return !found[m.id] }) {
			_ = socket.Close() // this ends the deliveries
		}
	}
	return found, nil
}

// checkMessages fails the run if the primary lacks a message whose loss the product has not announced.
func (d *disasterRun) checkMessages(primary *Node) {
	final := d.links[primary].Cluster
	for _, vhost := range d.vhosts {
		expected := slices.DeleteFunc(slices.Clone(d.ledger.messages), func(m confirmedMessage) bool {
			return m.vhost != vhost || d.histories.mayBeMissing(final, m)
		})
		if len(expected) == 0 {
			continue
		}
		var found map[string]bool
		d.Await("a client reads /"+vhost, func() (err error) {
			found, err = readBack(primary, vhost, expected)
			return err
		})
		missing := slices.DeleteFunc(slices.Clone(expected), func(m confirmedMessage) bool { return found[m.id] })
		if len(missing) > 0 {
			d.Errorf("/%s at %s lacks %d of the %d messages that it must have, from %s to %s; the statements were:\n%s",
				vhost, primary.Name, len(missing), len(expected), d.describe(missing[0]), d.describe(missing[len(missing)-1]),
				d.histories.describe(final, d.began))
		}
		d.Eventf("/%s has %d messages, of which it must have %d", vhost, len(found), len(expected))
	}
}

// checkSingleWriter fails the run if a cluster has confirmed a message that was sent after a later
// cluster's first confirm, unless a command has warned of that.
func (d *disasterRun) checkSingleWriter() {
	first, last := map[string]confirmedMessage{}, map[string]confirmedMessage{}
	for _, m := range d.ledger.messages {
		if _, seen := first[m.cluster]; !seen {
			first[m.cluster] = m
		}
		if m.sent.After(last[m.cluster].sent) {
			last[m.cluster] = m
		}
	}
	clusters := slices.Sorted(maps.Keys(first))
	for _, earlier := range clusters {
		for _, later := range clusters {
			begun := first[later].confirmed
			if first[earlier].confirmed.Before(begun) && last[earlier].sent.After(begun) && !d.histories.mayBothConfirm(earlier, later) {
				d.Errorf("two sites have confirmed: %s, and then %s", d.describe(first[later]), d.describe(last[earlier]))
			}
		}
	}
}

func (d *disasterRun) describe(m confirmedMessage) string {
	return fmt.Sprintf("message %s (confirmed at %.3f by %s in cluster %.8s)", m.id, m.confirmed.Sub(d.began).Seconds(), m.node, m.cluster)
}
