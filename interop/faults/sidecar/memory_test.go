//go:build interop

package sidecar

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// stall is how long consumers do not read, and how long an outage lasts.
const stall = 5 * time.Second

// load is the traffic of several connections, which all do the same.
type load struct {
	name           string
	run            func(l load, t *testing.T, n, sidecar *harness.Node)
	connections    int
	messages, size int // of all connections together, and of each message
	prefetch       int
	stalls         bool
}

var loads = []load{
	{name: "consumers that do not read", run: load.consume, connections: 30, messages: 7500, size: 100_000, prefetch: 250, stalls: true},
	{name: "consumers of 15 MiB", run: load.consume, connections: 8, messages: 40, size: 15 << 20, prefetch: 1},
	{name: "a consumer of 100 MiB", run: load.consume, connections: 1, messages: 5, size: 100 << 20, prefetch: 5},
	{name: "publishers of 12 MiB", run: load.publish, connections: 32, messages: 64, size: 12 << 20},
	{name: "publishers in an outage", run: load.publish, connections: 32, messages: 64, size: 12 << 20, stalls: true},
}

// concurrentLoads have a channel or a link for each message, so the messages' frames alternate.
var concurrentLoads = []load{
	{name: "250 of 1 MB", run: load.publishAtOnce, connections: 1, messages: 250, size: 1e6},
	{name: "16 of 15 MB", run: load.publishAtOnce, connections: 1, messages: 16, size: 15e6},
	{name: "16 of 15 MB with AMQP 1.0", run: load.sendAtOnce, connections: 1, messages: 16, size: 15e6},
	{name: "8 times 10 of 15 MB", run: load.publishAtOnce, connections: 8, messages: 80, size: 15e6},
	{name: "8 times 10 of 15 MB with AMQP 1.0", run: load.sendAtOnce, connections: 8, messages: 80, size: 15e6},
}

func TestTheSidecarStaysWithinTheMemoryThatTheManualGives(t *testing.T) {
	staysWithin(t, (2*64+64)<<20, loads, "--memory-limit", "64MiB")
}

func TestConcurrentLargeMessagesAreConfirmedWithinTheDefaultMemory(t *testing.T) {
	staysWithin(t, (2*256+64)<<20, concurrentLoads)
}

// staysWithin requires that no load takes the peak of a sidecar's resident size above allowed bytes.
func staysWithin(t *testing.T, allowed int64, loads []load, args ...string) {
	for _, l := range loads {
		t.Run(l.name, func(t *testing.T) {
			n := harness.StartNode(t, harness.Options{Args: []string{"--max-message-bytes", "128MiB"}})
			sidecar := harness.StartSidecar(t, n.AMQP, args...)
			l.run(l, t, n, sidecar)
			wantProtected(t, sidecar, l.connections)
			peak, err := sidecar.VmHWM()
			must(t, err)
			t.Logf("the peak was %d MiB", peak>>20)
			if peak > allowed {
				t.Errorf("want at most %d MiB", allowed>>20)
			}
		})
	}
}

// pausable is a socket that is not read while its lock is held. The library would otherwise read all deliveries.
type pausable struct {
	net.Conn
	pause *sync.RWMutex
}

func (p pausable) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	p.pause.RLock()
	defer p.pause.RUnlock()
	return n, err
}

func (l load) consume(t *testing.T, n, sidecar *harness.Node) {
	fill(t, n, l.messages, l.size)
	var pause sync.RWMutex
	channels := connect(t, sidecar, l.connections, amqp.Config{Dial: func(network, address string) (net.Conn, error) {
		conn, err := net.Dial(network, address)
		return pausable{conn, &pause}, err
	}})
	forEach(t, l.connections, func(i int) error { return channels[i].Qos(l.prefetch, 0, false) })
	if l.stalls {
		pause.Lock()
		time.AfterFunc(stall, pause.Unlock)
	}
	for _, ch := range channels {
		const noWait = true
		deliveries, err := ch.Consume(queue, "", false, false, false, noWait, nil)
		must(t, err)
		go func() {
			for d := range deliveries {
				_ = d.Ack(false) // after a failure, the queue does not become empty
			}
		}()
	}
	awaitMessages(t, n, 0)
}

func (l load) publish(t *testing.T, n, sidecar *harness.Node) {
	fill(t, n, 0, 0)
	channels := connect(t, sidecar, l.connections, amqp.Config{})
	if l.stalls {
		n.Kill9()
	}
	message := amqp.Publishing{Body: make([]byte, l.size)}
	var publishing errgroup.Group
	for i := range l.messages {
		publishing.Go(func() error { return channels[i%l.connections].Publish("", queue, false, false, message) })
	}
	if l.stalls {
		time.Sleep(stall)
		must(t, n.Start())
	}
	awaitMessages(t, n, l.messages)
	must(t, publishing.Wait())
}

// atOnce prepares a sender for each message, and then runs them all. The queue keeps one message, so the node stays small.
func (l load) atOnce(t *testing.T, n *harness.Node, prepare func(ctx context.Context, connection int) (send func() error)) {
	_, err := connect(t, n, 1, amqp.Config{})[0].QueueDeclare(queue, true, false, false, false, amqp.Table{"x-max-length": 1})
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 5*harness.Timeout)
	defer cancel()
	var senders []func() error
	for i := range l.messages {
		senders = append(senders, prepare(ctx, i%l.connections))
	}
	results := make(chan error, l.messages)
	for _, send := range senders {
		go func() { results <- send() }()
	}
	for confirmed := range l.messages {
		select {
		case err := <-results:
			must(t, err)
		case <-ctx.Done():
			t.Fatalf("only %d of %d messages are confirmed", confirmed, l.messages)
		}
	}
}

func (l load) publishAtOnce(t *testing.T, n, sidecar *harness.Node) {
	conns := make([]*amqp.Connection, l.connections)
	forEach(t, l.connections, func(i int) (err error) {
		conns[i], err = amqp.Dial(sidecar.URL())
		return err
	})
	message := amqp.Publishing{Body: make([]byte, l.size)}
	l.atOnce(t, n, func(_ context.Context, connection int) func() error {
		ch, err := conns[connection].Channel()
		must(t, err)
		must(t, ch.Confirm(false))
		return func() error {
			confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, message)
			if err == nil && !confirm.Wait() {
				return errors.New("a message was not confirmed")
			}
			return err
		}
	})
}

func (l load) sendAtOnce(t *testing.T, n, sidecar *harness.Node) {
	sessions := make([]*amqp10.Session, l.connections)
	forEach(t, l.connections, func(i int) error {
		conn, err := amqp10.Dial(t.Context(), sidecar.URL(), nil)
		if err == nil {
			sessions[i], err = conn.NewSession(t.Context(), nil)
		}
		return err
	})
	body := make([]byte, l.size)
	l.atOnce(t, n, func(ctx context.Context, connection int) func() error {
		sender, err := sessions[connection].NewSender(ctx, "/queues/"+queue, nil)
		must(t, err)
		return func() error { return sender.Send(ctx, amqp10.NewMessage(body), nil) }
	})
}
