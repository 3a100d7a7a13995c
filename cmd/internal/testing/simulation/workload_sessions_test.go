package simulation

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/session/resume"
)

const (
	sessionQueue = "numbers"
	// burstMax is the most messages that are published in one burst. It exceeds the consumer's
	// prefetch, so that some bodies come from a backlog.
	burstMax = 6
	// backlogMax is the most messages by which the publisher gets ahead. Beside a slow network or
	// disk, the consumer receives only about one message a second.
	backlogMax = 60
)

// resumed are a publisher and a consumer with named sessions. The consumer must get every message
// exactly once, intact and in order.
type resumed struct {
	world *World
	vhost api.Vhost

	published, received atomic.Uint64
	lastBreak           atomic.Pointer[resume.Event]
	stopPublisher       func()
}

// NamedSessions is the workload of a publisher and a consumer that resume their named sessions with
// package session/resume.
func NamedSessions(w *World) Clients {
	return startSessions(w, addVhost(w, "named", placementRule{}, api.NewVhost{}), w.Nodes())
}

// NamedSessionsInFragments runs a publisher and a consumer with named sessions in a vhost of three
// fragments. A named session stays at its fragment, so the order must hold too.
func NamedSessionsInFragments(w *World) Clients {
	return startSessions(w, addVhost(w, "named-wide", placementRule{Groups: 3}, api.NewVhost{Fragments: new(3)}), w.Nodes())
}

// startSessions starts the clients, each at one of the nodes.
func startSessions(w *World, vhost api.Vhost, nodes []*Node) *resumed {
	r := &resumed{world: w, vhost: vhost}
	random := w.Random("sessions in " + vhost.Name)
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	publisher, err := r.dial(ctx, random, nodes).Publisher(ctx)
	w.Must("open the publisher", err)
	consumer, err := r.dial(ctx, random, nodes).Consume(ctx, sessionQueue, resume.ConsumeOptions{Prefetch: burstMax / 2})
	w.Must("start the consumer", err)
	w.running.Go(func() { r.consume(consumer) })
	r.stopPublisher = runUntilStopped(w, func(ctx context.Context) { r.publish(ctx, publisher, random) })
	return r
}

// runUntilStopped runs a client until stop is called or the simulation ends. stop waits for the
// client.
func runUntilStopped(w *World, client func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { client(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	w.Cleanup(stop)
	return stop
}

// configUntil returns the settings of a client whose sockets are closed when ctx ends.
func configUntil(ctx context.Context, w *World) amqp.Config {
	return amqp.Config{Heartbeat: 2 * time.Second, Dial: func(network, address string) (net.Conn, error) {
		dialing, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		conn, err := w.dialAsClient(dialing, network, address)
		if err == nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
		return conn, err
	}}
}

// urlsOf returns the URLs of a vhost at the nodes, in a random order.
func urlsOf(vhost api.Vhost, nodes []*Node, random *rand.Rand) (urls []string) {
	for _, i := range random.Perm(len(nodes)) {
		urls = append(urls, nodes[i].AMQPURL()+vhost.Name)
	}
	return urls
}

// dataGroupsOf returns the group of a vhost, or those of its fragments.
func dataGroupsOf(vhost api.Vhost) []uint64 {
	if vhost.Fragments == 0 {
		return []uint64{vhost.Group}
	}
	return slices.Clone(vhost.Groups)
}

func (r *resumed) dial(ctx context.Context, random *rand.Rand, nodes []*Node) *resume.Session {
	w := r.world
	life, disconnect := context.WithCancel(context.Background())
	w.Cleanup(disconnect)
	attached := false
	replay := time.Duration(-1) // otherwise the consumer would hide a message that the broker has duplicated
	if twoSites(w) {
		replay = 0 // the default, because a failover repeats the last acknowledged deliveries
	}
	s, err := resume.Dial(ctx, resume.Options{
		URLs: urlsOf(r.vhost, nodes, random), Session: fmt.Sprint("session-", random.Uint64()), Config: configUntil(life, w),
		Expiry: 24 * time.Hour, Outbox: 20,
		Replay: replay,
		Setup: func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(sessionQueue, true, false, false, false, nil)
			return err
		},
		Events: func(e resume.Event) {
			switch {
			case e.Kind == resume.Lost:
				r.lastBreak.Store(&e)
			case e.Kind == resume.Attached && attached:
				w.Errorf("%s has forgotten a session in /%s", e.Address, r.vhost.Name)
			case e.Kind != resume.Failed:
				attached = true
				w.Eventf("a session in /%s is %v at %s", r.vhost.Name, e.Kind, e.Address)
			}
		},
	})
	w.Must("open a session", err)
	w.Cleanup(func() {
		disconnect()
		_ = s.Close(life) // the error only reports that the close was not graceful
	})
	return s
}

// numberedBody returns the body of a message. A few are so large that they travel in parts.
func numberedBody(number uint64) []byte {
	size := 100
	if number%150 == 40 {
		size = 1200 << 10
	}
	return checker.Body(checker.ID{}, 1, number, size)
}

func (r *resumed) publish(ctx context.Context, p *resume.Publisher, random *rand.Rand) {
	for ctx.Err() == nil {
		for range 1 + random.IntN(burstMax) {
			number := r.published.Load()
			if number >= r.received.Load()+backlogMax {
				break
			}
			message := amqp.Publishing{MessageId: fmt.Sprint(number), Body: numberedBody(number)}
			if _, err := p.Publish(ctx, "", sessionQueue, true, message); err != nil {
				if ctx.Err() == nil {
					r.world.Errorf("the publisher in /%s has ended: %v", r.vhost.Name, err)
				}
				return
			}
			r.published.Add(1)
		}
		time.Sleep(Between(random, 0, time.Second))
	}
}

func (r *resumed) consume(c *resume.Consumer) {
	for d := range c.Deliveries() {
		if want := r.received.Load(); !bytes.Equal(d.Body, numberedBody(want)) {
			r.world.Errorf("the consumer in /%s expects message %d, and gets message %s with %d bytes",
				r.vhost.Name, want, d.MessageId, len(d.Body))
			return
		}
		_ = d.Ack(false) // it fails only once the session is over
		r.received.Add(1)
	}
	r.world.Eventf("the consumer in /%s ends: %v", r.vhost.Name, c.Err())
}

// Groups returns the data groups that these clients need, or nil for all.
func (r *resumed) Groups() []uint64 { return r.world.groupsNeededBy(r.vhost) }

// AwaitProgress implements Clients. A slow disk or link, also a synchronous standby's, delays each
// refill of the consumer's prefetch by seconds. Each part of the backlog then has its own timeout.
func (r *resumed) AwaitProgress() {
	const part = backlogMax / 4
	count := r.published.Load() + 1
	for r.received.Load()+part < count && congested(r.world.Nodes()) {
		r.awaitReceived(min(r.received.Load()+part, count))
	}
	r.awaitReceived(count)
}

func (r *resumed) awaitReceived(count uint64) {
	r.world.Await("the sessions in /"+r.vhost.Name+" make progress", func() error {
		if received := r.received.Load(); received < count {
			return fmt.Errorf("%d of %d messages have arrived, and %d were published", received, count, r.published.Load())
		}
		return nil
	})
}

// Finish implements Clients.
func (r *resumed) Finish() {
	r.checkThatMovesEndNoConnection()
	r.stopPublisher()
	r.awaitReceived(r.published.Load())
	awaitEmptySessionQueue(r.world, r.vhost)
}

func awaitEmptySessionQueue(w *World, vhost api.Vhost) {
	w.Await("the queue in /"+vhost.Name+" is empty", func() error {
		var q api.Queue
		if err := w.Operator.Get(primaryNodes(w)[0], "/api/queues/"+vhost.Name+"/"+sessionQueue, &q); err != nil || q.Messages == 0 {
			return err
		}
		return fmt.Errorf("it has %d messages", q.Messages)
	})
}

// checkThatMovesEndNoConnection moves the leaders and replicas of the clients' groups. During
// faults a break in the leader's event stream to a node without a replica would go unnoticed,
// because the sessions resume.
func (r *resumed) checkThatMovesEndNoConnection() {
	w := r.world
	if !severalNodesAtOneSite(w) {
		return
	}
	w.Check(Settled)
	r.AwaitProgress()
	r.lastBreak.Store(nil)
	random := w.Random("moves under " + r.vhost.Name)
	for range 2 {
		reshuffleGroup(w, random, Pick(random, dataGroupsOf(r.vhost)))
		r.AwaitProgress()
	}
	if e := r.lastBreak.Load(); e != nil {
		w.Errorf("a connection to %s has ended without a fault: %v", e.Address, e.Err)
	}
}
