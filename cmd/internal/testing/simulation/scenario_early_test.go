package simulation

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/task"
)

// wantSyncs fails the run unless a step waits for exactly so many syncs of slowLogSync.
func (w *World) wantSyncs(syncs int, name string, step func() error) {
	w.t.Helper()
	time.Sleep(5 * slowLogSync)
	began := time.Now()
	w.Must(name, step())
	if took := time.Since(began); int(took/slowLogSync) != syncs {
		w.Errorf("%s took %v with syncs of %v, but should wait for %d", name, took, slowLogSync, syncs)
	}
}

// redeclare declares an exchange, a queue of the same name, and bindings to both.
func redeclare(ch *amqp.Channel, name string) error {
	return errors.Join(
		ch.ExchangeDeclare(name, "fanout", true, false, false, false, nil),
		errorOf(ch.QueueDeclare(name, true, false, false, false, nil)),
		ch.QueueBind(name, "", name, false, nil),
		ch.ExchangeBind(name, "", "amq.direct", false, nil),
	)
}

// publishOnce connects, redeclares, publishes without a confirm, and closes cleanly.
func publishOnce(ctx context.Context, n *Node, name string, closeChannel bool) error {
	conn, err := amqp.DialConfig(n.AMQPURL(), configUntil(ctx, n.world))
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err == nil {
		err = errors.Join(redeclare(ch, name), ch.Publish(name, "", false, false, amqp.Publishing{}))
	}
	time.Sleep(time.Millisecond) // so that the node reads the publish alone
	if err == nil && closeChannel {
		err = ch.Close()
	}
	return errors.Join(err, conn.Close())
}

func TestStepsThatChangeNothingWaitForNoSync(t *testing.T) {
	runCases(t, map[string]int{"one node": 1, "three nodes and a proxy": 3}, func(w *World, nodes int) {
		s := startSiteOfGroups(w, nodes, 1)
		if nodes > 1 {
			w.Await("the proxy admits clients", s.joinProxy().admitsClient)
		}
		first := s.Nodes[0]
		first.mustSubmit(http.MethodPut, "/api/users/app", `{"password":"secret","tags":""}`)
		first.mustSubmit(http.MethodPut, "/api/permissions/%2F/app", `{"configure":".*","write":".*","read":".*"}`)
		ch, err := channelUntil(w.t.Context(), w, "amqp://app:secret@"+first.Name+amqpPort)
		w.Must("connect", err)
		w.Must("declare", errors.Join(redeclare(ch, "empty"), redeclare(first.openClient("").Channel, "once")))
		s.delayLogSyncs(slowLogSync)
		for _, class := range []string{"disk", "confirmed"} {
			s.setSync(class)
			for _, n := range s.Nodes {
				w.Eventf("clients of %s with sync %s", n.Name, class)
				checkEarlySteps091(n)
				checkEarlySteps10(n)
				for _, closeChannel := range []bool{false, true} {
					w.wantSyncs(1, "a program that publishes once", func() error {
						return publishOnce(w.t.Context(), n, "once", closeChannel)
					})
				}
			}
		}
		if q := mustGet[api.Queue](first, "/api/queues/%2F/once"); int(q.Messages) != 6*len(s.Nodes) {
			w.Errorf("%d of %d messages have arrived", q.Messages, 6*len(s.Nodes))
		}
	})
}

func checkEarlySteps091(n *Node) {
	w := n.world
	var conn *amqp.Connection
	var ch *amqp.Channel
	w.wantSyncs(0, "opening a connection", func() (err error) {
		conn, err = amqp.DialConfig("amqp://app:secret@"+n.Name+amqpPort, configUntil(w.t.Context(), w))
		return err
	})
	w.wantSyncs(0, "opening a channel", func() (err error) {
		ch, err = conn.Channel()
		return err
	})
	w.wantSyncs(0, "a prefetch", func() error { return ch.Qos(1, 0, false) })
	w.wantSyncs(0, "identical declares and existing bindings", func() error { return redeclare(ch, "empty") })
	w.wantSyncs(0, "passive declares", func() error {
		return errors.Join(errorOf(ch.QueueDeclarePassive("empty", true, false, false, false, nil)),
			ch.ExchangeDeclarePassive("empty", "", true, false, false, false, nil))
	})
	get := func() error {
		_, _, err := ch.Get("empty", false)
		return err
	}
	w.wantSyncs(0, "an empty get", get)
	w.wantSyncs(1, "a purge", func() error { return errorOf(ch.QueuePurge("empty", false)) })
	w.wantSyncs(0, "an empty get after a logged command", get)
	w.wantSyncs(0, "closing a channel", ch.Close)
	w.Must("close", conn.Close())
}

func checkEarlySteps10(n *Node) {
	w, ctx := n.world, context.Background()
	connect := func() (*amqp10.Conn, *amqp10.Sender) {
		socket, err := w.Clients.DialContext(ctx, "tcp", n.Name+amqpPort)
		w.Must("dial", err)
		conn, err := amqp10.NewConn(ctx, socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, password)})
		w.Must("connect", err)
		session, err := conn.NewSession(ctx, nil)
		w.Must("begin a session", err)
		sender, err := session.NewSender(ctx, "/queues/once", nil)
		w.Must("attach a sender", err)
		return conn, sender
	}
	var conn *amqp10.Conn
	var sender *amqp10.Sender
	w.wantSyncs(0, "an AMQP 1.0 connection, and a sender that attaches and detaches", func() error {
		conn, sender = connect()
		return sender.Close(ctx)
	})
	w.Must("close", conn.Close())
	w.wantSyncs(1, "an AMQP 1.0 program that sends once", func() error {
		conn, sender = connect()
		return errors.Join(sender.Send(ctx, amqp10.NewMessage([]byte("once")), nil), sender.Close(ctx), conn.Close())
	})
}

// growingQueues are queues that each get every message of the exchange "all". Nobody takes messages
// from the queue "all", and each node's reader empties a queue of its own.
type growingQueues struct {
	world  *World
	begun  atomic.Int64 // publishes that may have been applied
	stored atomic.Int64 // publishes whose connection was closed cleanly
	reads  atomic.Int64

	mu      sync.Mutex
	counted int64 // the highest count that a declare has returned
}

func (g *growingQueues) write(ctx context.Context, n *Node, random *rand.Rand) {
	for task.Sleep(ctx, Between(random, 0, 800*time.Millisecond)) {
		turn, cancel := context.WithTimeout(ctx, time.Second)
		g.begun.Add(1)
		if publishOnce(turn, n, "all", random.IntN(2) == 0) == nil {
			g.stored.Add(1)
		}
		cancel()
	}
}

// raiseCount records the count of a finished declare, and returns the highest one so far.
func (g *growingQueues) raiseCount(count int64) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.counted = max(g.counted, count)
	return g.counted
}

// read requires that each answer includes everything that any client had seen before its request.
func (g *growingQueues) read(ctx context.Context, n *Node, random *rand.Rand) {
	var taken int64 // gets that may have removed a message
	for task.Sleep(ctx, 200*time.Millisecond) {
		ch, err := channelUntil(ctx, g.world, n.AMQPURL())
		for err == nil && task.Sleep(ctx, Between(random, 0, 100*time.Millisecond)) {
			countMin := g.raiseCount(g.stored.Load())
			if random.IntN(2) == 0 {
				var found bool
				if _, found, err = ch.Get(n.Name, true); found || err != nil {
					taken++
				} else if taken < countMin {
					g.world.Errorf("a stale read at %s: a get is empty after %d of %d messages", n.Name, taken, countMin)
				}
				continue
			}
			declare := ch.QueueDeclare
			if random.IntN(2) == 0 {
				declare = ch.QueueDeclarePassive
			}
			var q amqp.Queue
			if q, err = declare("all", true, false, false, false, nil); err != nil {
				break
			}
			g.reads.Add(1)
			g.raiseCount(int64(q.Messages))
			if count := int64(q.Messages); count < countMin || count > g.begun.Load() {
				g.world.Errorf("a stale read at %s: a declare counts %d messages, not %d to %d", n.Name, count, countMin, g.begun.Load())
			}
		}
	}
}

func TestGetsAndDeclaresAreLinearizable(t *testing.T) {
	Run(t, 6, func(w *World) {
		random := w.Random("scenario")
		s := startSiteOfGroups(w, 3, 1)
		if random.IntN(2) == 0 {
			s.joinProxy()
		}
		c := s.Nodes[0].openClient("")
		w.Must("declare", redeclare(c.Channel, "all"))
		for _, n := range s.Nodes {
			c.declare("classic", n.Name)
			w.Must("bind", c.QueueBind(n.Name, "", "all", false, nil))
		}
		s.delayLogSyncs(2 * time.Millisecond)
		g := &growingQueues{world: w}
		for _, n := range s.Nodes {
			writer, reader := w.Random("writer "+n.Name), w.Random("reader "+n.Name)
			defer runUntilStopped(w, func(ctx context.Context) { g.write(ctx, n, writer) })()
			defer runUntilStopped(w, func(ctx context.Context) { g.read(ctx, n, reader) })()
		}
		time.Sleep(Between(random, 500*time.Millisecond, time.Second))
		leader := s.Nodes[mustGet[[]api.Group](s.Nodes[0], "/api/groups")[1].Leader-1]
		victim := Pick(random, []*Node{leader, leader, Pick(random, s.Nodes)})
		if random.IntN(4) == 0 {
			victim.Crash()
			time.Sleep(time.Second)
			victim.Start()
		} else {
			w.Eventf("%s is isolated; the leader is %s", victim.Name, leader.Name)
			others := slices.DeleteFunc(Names(s.Nodes), func(name string) bool { return name == victim.Name })
			heal := w.Network.Partition([]string{victim.Name}, others)
			time.Sleep(Between(random, 3*time.Second, 5*time.Second))
			heal()
		}
		stored, reads := g.stored.Load(), g.reads.Load()
		w.Await("writers and readers make progress", func() error {
			if g.stored.Load() < stored+3 || g.reads.Load() < reads+20 {
				return errors.New("too few steps have ended")
			}
			return nil
		})
	})
}
