package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/internal/testing/checker"
)

// Queue describes one queue of a load, with its producers and consumers.
type Queue struct {
	Name                 string
	Producers, Consumers int
	Arguments            amqp.Table
	Manner
}

// Options describe a load.
type Options struct {
	URLs     []string
	Queues   []Queue
	Rate     int // publishes per second and producer; 0 is as fast as confirms allow
	Window   int // unconfirmed publishes per producer, 200 if 0
	Prefetch int // 100 if 0
	Bytes    int // largest body, 512 if 0; one in 64 is sixteen times as big, one in 1,024 over 1 MiB
	Seed     uint64
	// BacklogMax is the number of confirmed and undelivered messages at which the producers of a
	// load without Rules pause; 2,000 if 0.
	BacklogMax int
	// Heartbeat is the connections' heartbeat interval; 1 s if 0. A client notices a dead node after
	// three intervals.
	Heartbeat time.Duration
	// Rules say which queues may drop or dead-letter messages; nil if all messages must be consumed.
	Rules *checker.Rules
	// BothProtocols makes a random half of the clients use AMQP 1.0. Clients with transactions always
	// use 0-9-1.
	BothProtocols bool
	// Offset shifts the URLs at which the clients begin: each takes the next, from URLs[Offset+1] on.
	Offset int
	// Dial opens the clients' connections; nil uses the operating system's network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Load is a running load.
type Load struct {
	Options
	History *checker.History
	breaks  atomic.Int64
	drained int // messages that the last turn of the drain found

	producing, consuming       sync.WaitGroup
	stopProducers, stopConsume context.CancelFunc
}

// Start declares the queues and starts the producers and consumers.
func Start(ctx context.Context, o Options) (*Load, error) {
	o = o.withDefaults()
	l := &Load{Options: o, History: checker.NewHistory()}
	if err := l.declare(ctx); err != nil {
		return nil, err
	}
	var producers, consumers context.Context
	producers, l.stopProducers = context.WithCancel(context.Background())
	consumers, l.stopConsume = context.WithCancel(context.Background())
	n := o.Offset
	for _, q := range o.Queues {
		for range q.Consumers {
			n++
			rng, n := l.rng(n), n
			l.consuming.Go(func() { l.consumeForever(consumers, q, n, rng) })
		}
		for range q.Producers {
			n++
			rec, number := l.History.Producer()
			p := &producer{load: l, record: rec, place: n, number: number, queue: q, rng: l.rng(n)}
			l.producing.Go(func() { p.run(producers) })
		}
	}
	return l, nil
}

func (o Options) withDefaults() Options {
	o.Window = cmp.Or(o.Window, 200)
	o.Prefetch = cmp.Or(o.Prefetch, 100)
	o.Bytes = cmp.Or(o.Bytes, 512)
	o.BacklogMax = cmp.Or(o.BacklogMax, behindMax)
	o.Heartbeat = cmp.Or(o.Heartbeat, time.Second)
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	return o
}

func (l *Load) rng(n int) *rand.Rand { return rand.New(rand.NewPCG(l.Seed, uint64(n))) }

// Single reports whether a queue has one consumer at a time, which is what the checker's order rule
// needs to know.
func (l *Load) Single(queue string) bool {
	for _, q := range l.Queues {
		if q.Name == queue {
			return q.Consumers <= 1
		}
	}
	return false
}

// Breaks counts the connections that ended without being asked to.
func (l *Load) Breaks() int64 { return l.breaks.Load() }

// StopProducers lets every producer wait for its outstanding confirms (until its connection breaks)
// and end.
func (l *Load) StopProducers() {
	l.stopProducers()
	l.producing.Wait()
}

// StopConsumers stops the consumers. Each first waits until its acks are committed.
func (l *Load) StopConsumers() {
	l.stopConsume()
	l.consuming.Wait()
}

// Stop stops all producers and consumers at once.
func (l *Load) Stop() {
	l.stopProducers()
	l.StopConsumers()
	l.producing.Wait()
}

// connect opens a connection within the timeout, and gives its handshake the same time.
func (l *Load) connect(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn, err := l.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// dial opens a connection and a channel to URL i. The handshake has a timeout, because a paused
// node accepts connections but never responds.
func (l *Load) dial(i int) (*amqp.Connection, *amqp.Channel, error) {
	conn, err := amqp.DialConfig(l.URLs[i], amqp.Config{Heartbeat: l.Heartbeat, Dial: func(_, address string) (net.Conn, error) {
		return l.connect(address, 3*time.Second)
	}})
	if err != nil {
		return nil, nil, fmt.Errorf("dial %s: %w", l.URLs[i], err)
	}
	ch, err := conn.Channel()
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("channel at %s: %w", l.URLs[i], err), conn.Close())
	}
	return conn, ch, nil
}

// visit calls work for each node in turn, starting at index at and with back-off, until ctx ends.
// work reports whether it connected, and whether it made progress, which resets the back-off.
func (l *Load) visit(ctx context.Context, at int, rng *rand.Rand, work func(node int) (connected, useful bool)) {
	pauses := task.Doubling(20*time.Millisecond, 500*time.Millisecond)
	for ; ctx.Err() == nil; at++ {
		connected, useful := work(at % len(l.URLs))
		if ctx.Err() != nil {
			return
		}
		if connected {
			l.breaks.Add(1)
		}
		if useful {
			pauses.Reset()
		}
		wait := pauses.NextBackOff()
		task.Sleep(ctx, wait+time.Duration(rng.Int64N(int64(wait))))
	}
}

// on connects to a node by AMQP 0-9-1 for as long as work takes.
func (l *Load) on(node int, work func(*amqp.Channel) bool) (connected, useful bool) {
	conn, ch, err := l.dial(node)
	if err != nil {
		return false, false
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }()
	return true, work(ch)
}

// speaksV10 reports whether the n-th client speaks AMQP 1.0, which its seed decides.
func (l *Load) speaksV10(n int) bool { return l.BothProtocols && l.rng(n+1<<32).IntN(2) == 0 }

// declare makes the queues, trying the nodes until one does it.
func (l *Load) declare(ctx context.Context) error {
	return l.Anywhere(ctx, func(ch *amqp.Channel) error {
		for _, q := range l.Queues {
			if _, err := ch.QueueDeclare(q.Name, true, false, false, false, q.Arguments); err != nil {
				return err
			}
		}
		return nil
	})
}

// Delete removes the load's queues.
func (l *Load) Delete(ctx context.Context) error {
	return l.Anywhere(ctx, func(ch *amqp.Channel) error {
		for _, q := range l.Queues {
			if _, err := ch.QueueDelete(q.Name, false, false, false); err != nil {
				return err
			}
		}
		return nil
	})
}

// Anywhere does something idempotent at any node, again and again until it succeeds or ctx ends.
func (l *Load) Anywhere(ctx context.Context, what func(*amqp.Channel) error) error {
	for at := 0; ; at++ {
		conn, ch, err := l.dial(at % len(l.URLs))
		if err == nil {
			err = what(ch)
			_ = conn.CloseDeadline(time.Now().Add(time.Second))
		}
		if err == nil {
			return nil
		}
		if !task.Sleep(ctx, 100*time.Millisecond) {
			return errors.Join(ctx.Err(), err)
		}
	}
}
