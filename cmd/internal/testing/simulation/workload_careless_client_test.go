package simulation

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// deliveriesMax exceeds every prefetch, so that a connection's reader seldom waits for its worker.
const deliveriesMax = 64

// carelessClient describes a client that never asks for a confirm.
type carelessClient struct {
	name     string
	protocol string // a key of carelessProtocols
	from, to string // the queues from which it consumes and to which it publishes, if any
	session  string // "" for none; only AMQP 0-9-1 and STOMP use it
	prefetch int
	autoAck  bool          // only for AMQP 0-9-1
	workMax  time.Duration // the longest time for one delivery
	lifeMax  time.Duration // it is killed within this time of its first delivery; 0 for never
	readLag  time.Duration // it notices everything this much later, also a close

	hasConnected atomic.Bool
}

type carelessDelivery struct {
	body        string
	acknowledge func() error
	v091        amqp.Delivery // zero in the other protocols
}

// carelessLink is one connection of a careless client.
type carelessLink struct {
	*carelessClient
	*clientVisit
	application *application

	publish    func(body string) error
	deliveries chan carelessDelivery // closed when the client sees the end of the connection
	channel    *amqp.Channel         // on which it publishes; nil in the other protocols
}

// noteProgress keeps the client at its node. During maintenance, only the broker ends a connection.
func (l *carelessLink) noteProgress() {
	if l.application.inMaintenance.Load() {
		l.watchdog.Stop()
	} else {
		l.watchdog.Reset(silenceMax)
	}
}

// pause lets a client that consumes nothing wait for a random time. It reports whether it is still connected.
func (l *carelessLink) pause(longest time.Duration) bool {
	select {
	case <-l.deliveries:
		return false
	case <-time.After(Between(l.random, 0, longest)):
		return true
	}
}

// read passes deliveries to the worker until next fails.
func (l *carelessLink) read(ctx context.Context, next func() (carelessDelivery, error)) {
	l.readers.Go(func() {
		defer close(l.deliveries)
		for d, err := next(); err == nil; d, err = next() {
			select {
			case l.deliveries <- d:
			case <-ctx.Done():
			}
		}
	})
}

// work handles deliveries until the connection ends, or the client is killed.
func (l *carelessLink) work(handle func(*carelessLink, carelessDelivery) error) error {
	var killed <-chan time.Time
	for {
		select {
		case <-killed:
			return errKilled
		case d, connected := <-l.deliveries:
			if !connected {
				return errDisconnected
			}
			if killed == nil && l.lifeMax > 0 {
				killed = time.After(Between(l.random, 0, l.lifeMax))
			}
			l.noteProgress()
			time.Sleep(Between(l.random, 0, l.workMax+1))
			if err := handle(l, d); err != nil {
				return err
			}
		}
	}
}

// dial opens a socket to the client's node, which is closed when ctx ends.
func (l *carelessLink) dial(ctx context.Context, port string) (net.Conn, error) {
	conn, err := configUntil(ctx, l.application.world).Dial("tcp", l.node.Name+port)
	if err != nil {
		return nil, err
	}
	return laggingConn{conn, l.readLag}, nil
}

type laggingConn struct {
	net.Conn
	lag time.Duration
}

func (c laggingConn) Read(p []byte) (int, error) {
	defer time.Sleep(c.lag)
	return c.Conn.Read(p)
}
