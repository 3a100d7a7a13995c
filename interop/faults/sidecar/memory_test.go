//go:build interop

package sidecar

import (
	"net"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/understudy-mq/understudy/interop/harness"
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

func TestTheSidecarStaysWithinTheMemoryThatTheManualGives(t *testing.T) {
	const allowed = (2*64 + 64) << 20
	for _, l := range loads {
		t.Run(l.name, func(t *testing.T) {
			n := harness.StartNode(t, harness.Options{Args: []string{"--max-message-bytes", "128MiB"}})
			sidecar := harness.StartSidecar(t, n.AMQP, "--memory-limit", "64MiB")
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
