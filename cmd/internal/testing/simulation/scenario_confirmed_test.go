package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"path"
	"slices"
	"sync"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

// slowLogSync is much longer than any step that waits for no sync.
const slowLogSync = 200 * time.Millisecond

// delayLogSyncs makes each sync of a node's log take some time, until that node's process ends.
// Unlike the store, the log holds no mutex meanwhile.
func (s *Site) delayLogSyncs(delay time.Duration) {
	for _, n := range s.Nodes {
		n.disk.FailWith(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileSyncData && path.Base(path.Dir(op.Path)) == datadir.LogDir {
				time.Sleep(delay)
			}
			return nil
		})
	}
}

// setSync changes the class of the default rule's groups, and lets it take effect.
func (s *Site) setSync(value string) {
	s.world.Must("set the class", s.setRule("default", placementRule{Sync: value})(s.Nodes[0]))
	time.Sleep(time.Second)
}

// wantSyncWait fails the run unless a step waits for a slowLogSync exactly if it should.
func (w *World) wantSyncWait(want bool, name string, step func() error) {
	w.t.Helper()
	time.Sleep(10 * slowLogSync) // a write would wait for a delayed sync, or for that of the check after a synced entry
	began := time.Now()
	w.Must(name, step())
	if took := time.Since(began); (took >= slowLogSync) != want {
		w.Errorf("%s took %v with syncs of %v; it should wait for one: %v", name, took, slowLogSync, want)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestOnlyPromisesWaitForASyncInTheConfirmedClass(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			Run(t, 1, func(w *World) {
				s := startSiteOfGroups(w, nodes, 1)
				if nodes > 1 {
					s.joinProxy()
				}
				s.setSync("confirmed")
				s.delayLogSyncs(slowLogSync)
				for _, n := range s.Nodes {
					w.Eventf("clients of %s", n.Name)
					checkSyncWaits091(n)
					checkSyncWaits10(n)
				}
				c := s.Nodes[0].openClient("")
				c.declare("classic", "last")
				work := echo(c, "last", c.subscribe("last", false))
				s.setSync("disk")
				w.wantSyncWait(true, "a delivery after the class is unset", work)
			})
		})
	}
}

// echo returns a step that publishes three messages without confirms, and acknowledges their
// deliveries one by one.
func echo(c scriptedClient, queue string, deliveries <-chan amqp.Delivery) func() error {
	ch, err := c.conn.Channel()
	c.world.Must("open a channel", err)
	return func() (err error) {
		for range 3 {
			err = errors.Join(err, ch.Publish("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent}))
		}
		for range 3 {
			err = errors.Join(err, nextFrom(c.world, "a delivery", deliveries).Ack(false))
		}
		return err
	}
}

func checkSyncWaits091(n *Node) {
	w, c := n.world, n.openClient("")
	c.declare("classic", "jobs", "named", "requests")
	w.Must("set the prefetch", c.Qos(1, 0, false))
	work := echo(c, "jobs", c.subscribe("jobs", false))
	w.wantSyncWait(false, "a worker with a prefetch of 1", work)

	const replyTo = "amq.rabbitmq.reply-to"
	ch, err := c.conn.Channel()
	w.Must("open a channel", err)
	plain := scriptedClient{ch, c.conn, w}
	requests, replies := plain.subscribe("requests", true), plain.subscribe(replyTo, true)
	w.wantSyncWait(false, "a request and its reply", func() error {
		w.Must("request", ch.Publish("", "requests", false, false, amqp.Publishing{ReplyTo: replyTo}))
		w.Must("reply", ch.Publish("", nextFrom(w, "the request", requests).ReplyTo, false, false, amqp.Publishing{}))
		nextFrom(w, "the reply", replies)
		return nil
	})

	w.wantSyncWait(true, "a durable queue", func() error { return errorOf(c.QueueDeclare("q", true, false, false, false, nil)) })
	w.wantSyncWait(true, "a durable exchange", func() error { return c.ExchangeDeclare(n.Name, "direct", true, false, false, false, nil) })
	w.wantSyncWait(true, "a binding", func() error { return c.QueueBind("q", "", n.Name, false, nil) })
	w.wantSyncWait(true, "a confirm", func() error { return errorOf(c.send("q", "").WaitContext(context.Background())) })
	w.Must("begin a transaction", errors.Join(ch.Tx(), ch.Publish("", "q", false, false, amqp.Publishing{})))
	w.wantSyncWait(true, "a commit", ch.TxCommit)
	w.wantSyncWait(true, "a purge", func() error { return errorOf(c.QueuePurge("q", false)) })
	w.wantSyncWait(true, "a deletion", func() error { return errorOf(c.QueueDelete("q", false, false, false)) })

	// The session outlasts the test, because the Ticks around its expiry would be synced.
	named := n.openClientWith("", amqp.Table{"x-session-id": n.Name, "x-session-on-close": "keep", "x-session-expiry": int32(600)})
	w.wantSyncWait(true, "a delivery to a named session", echo(c, "named", named.subscribe("named", false)))
	w.wantSyncWait(false, "a worker beside an idle named session", work)
	w.Must("leave the named session", errors.Join(errorOf(named.QueueDelete("named", false, false, false)), named.conn.Close()))
	w.wantSyncWait(true, "a clean close", func() error { return errors.Join(work(), c.conn.Close()) })
}

func checkSyncWaits10(n *Node) {
	w, ctx := n.world, context.Background()
	socket, err := w.Clients.DialContext(ctx, "tcp", n.Name+amqpPort)
	w.Must("dial", err)
	conn, err := amqp10.NewConn(ctx, socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, password)})
	w.Must("connect", err)
	session, err := conn.NewSession(ctx, nil)
	w.Must("begin a session", err)
	sender, err := session.NewSender(ctx, "/queues/jobs", nil)
	w.Must("attach a sender", err)
	receiver, err := session.NewReceiver(ctx, "/queues/jobs", &amqp10.ReceiverOptions{Credit: 1})
	w.Must("attach a receiver", err)
	send := func(settled bool) error {
		return sender.Send(ctx, amqp10.NewMessage([]byte("job")), &amqp10.SendOptions{Settled: settled})
	}
	w.wantSyncWait(false, "settled transfers to a receiver with a credit of 1", func() error {
		for range 3 {
			w.Must("send", send(true))
			m, err := receiver.Receive(ctx, nil)
			w.Must("receive", err)
			w.Must("accept", receiver.AcceptMessage(ctx, m))
		}
		return nil
	})
	w.wantSyncWait(true, "an outcome", func() error { return errors.Join(send(true), send(false), send(true)) })
	w.Must("close", conn.Close())
	n.mustSubmit(http.MethodDelete, "/api/queues/%2F/jobs", "")
}

// storeReservedJob leaves one job in the queue "work" that a possible loss would flag, because a
// client has taken the one before.
func (n *Node) storeReservedJob() {
	n.storeWork(2)
	c := n.openClient("")
	n.world.Must("take a job", errors.Join(errorOfGet(c.Get("work", true)), c.conn.Close()))
}

func errorOfGet(_ amqp.Delivery, _ bool, err error) error { return err }

func TestAFollowersRebootDisturbsNoClientOfTheConfirmedClass(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		s.setSync("confirmed")
		leader, err := w.Operator.Leader(s)
		w.Must("find the leader", err)
		leader.storeReservedJob()
		c := leader.openClient("")
		follower := s.Nodes[leader.Config.NodeID%3]
		follower.Crash()
		follower.Start()
		w.AwaitReady()
		if d, ok, err := c.Get("work", false); !ok || d.Redelivered {
			w.Errorf("got a message: %v, redelivered: %v, error: %v", ok, d.Redelivered, err)
		}
	})
}

func TestARestartOfProcessesFlagsNoMessageOfTheConfirmedClass(t *testing.T) {
	for name, end := range map[string]func(*Node){"stop": (*Node).Stop, "kill": (*Node).Kill} {
		t.Run(name, func(t *testing.T) {
			Run(t, 2, func(w *World) {
				s := startSiteOfGroups(w, 3, 1)
				s.setSync("confirmed")
				s.Nodes[0].storeReservedJob()
				for _, n := range s.Nodes {
					end(n)
				}
				s.Start()
				w.AwaitReady()
				if d, ok, err := s.Nodes[0].openClient("").Get("work", false); !ok || d.Redelivered {
					w.Errorf("got a message: %v, redelivered: %v, error: %v", ok, d.Redelivered, err)
				}
			})
		})
	}
}

// Only the disks can remember the doubt, because every process that has heard of it ends.
func TestAPossibleLossIsReportedAfterAnyRestartDuringTheRecovery(t *testing.T) {
	Run(t, 4, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		s.setSync("confirmed")
		s.Nodes[0].storeReservedJob()
		for _, n := range s.Nodes {
			n.Crash()
		}
		s.Start()
		time.Sleep(Between(w.Random("restart"), 0, 1500*time.Millisecond))
		for _, n := range s.Nodes {
			n.Kill()
		}
		s.Start()
		w.AwaitReady()
		if d, ok, err := s.Nodes[0].openClient("").Get("work", false); !ok || !d.Redelivered {
			w.Errorf("got a message: %v, redelivered: %v, error: %v", ok, d.Redelivered, err)
		}
	})
}

// jobLedger records the confirms and deliveries of the queue "work".
type jobLedger struct {
	world *World

	mu        sync.Mutex
	sent      int
	confirmed []string
	delivered map[string]int
	kept      map[uint64]string // the unacknowledged jobs of the namedWorker, by tag
}

func (l *jobLedger) nextJob() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent++
	return fmt.Sprint("job ", l.sent)
}

// publish sends jobs one by one, until it has sent the given number or its connection ends.
func (l *jobLedger) publish(c scriptedClient, jobs int, pause time.Duration) {
	for range jobs {
		body := l.nextJob()
		pending, err := c.PublishWithDeferredConfirm("", "work", false, false, amqp.Publishing{Body: []byte(body)})
		if err != nil || !pending.Wait() {
			return
		}
		l.mu.Lock()
		l.confirmed = append(l.confirmed, body)
		l.mu.Unlock()
		time.Sleep(pause)
	}
}

// record records a delivery. A repeat must be flagged, and must not be a job of the namedWorker.
func (l *jobLedger) record(d amqp.Delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Contains(slices.Collect(maps.Values(l.kept)), string(d.Body)) {
		l.world.Errorf("%s is delivered again although the named session has it", d.Body)
	}
	l.delivered[string(d.Body)]++
	if l.delivered[string(d.Body)] > 1 && !d.Redelivered {
		l.world.Errorf("%s is delivered again without the flag", d.Body)
	}
}

func (l *jobLedger) receive(d amqp.Delivery) {
	l.record(d)
	_ = d.Ack(false) // after an error the job comes again
}

// drain receives up to limit ready jobs.
func (l *jobLedger) drain(c scriptedClient, limit int) error {
	for range limit {
		d, ok, err := c.Get("work", false)
		if !ok {
			return err
		}
		l.receive(d)
	}
	return nil
}

// finish drains the queue, and requires that every confirmed job was delivered.
func (l *jobLedger) finish(c scriptedClient) {
	l.world.Await("every confirmed job is delivered", func() error {
		err := l.drain(c, math.MaxInt)
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, body := range l.confirmed {
			if l.delivered[body] == 0 {
				return errors.Join(fmt.Errorf("%s is lost", body), err)
			}
		}
		return err
	})
}

// cutPower takes the power from some nodes and starts them again. Sometimes another process ends
// during the recovery.
func cutPower(s *Site, random *rand.Rand) {
	certain := random.IntN(s.founders)
	for i, n := range s.Nodes {
		if i == certain || random.IntN(3) > 0 {
			Pick(random, []func(){n.Crash, n.Crash, n.PowerOff})()
			time.Sleep(Pick(random, []time.Duration{0, 0, 5 * time.Millisecond}))
		}
	}
	time.Sleep(memoryLoss)
	s.Start()
	if n := Pick(random, s.Nodes); random.IntN(3) == 0 {
		time.Sleep(Between(random, 0, 600*time.Millisecond))
		Pick(random, []func(){n.Kill, n.Crash})()
		n.Start()
	}
	s.world.AwaitReady()
	s.world.Check(EqualReplicas)
	time.Sleep(time.Second)
	for _, n := range s.Nodes {
		s.world.Await(n.Name+" admits clients", n.admitsClient)
	}
}

func TestTheConfirmedClassKeepsItsPromisesWhenPowerIsLost(t *testing.T) {
	Run(t, 6, func(w *World) {
		random := w.Random("scenario")
		s := startSiteOfGroups(w, Pick(random, []int{1, 3, 3}), 1)
		if random.IntN(3) == 0 {
			s.joinProxy()
		}
		s.setSync("confirmed")
		jobs := &jobLedger{world: w, delivered: map[string]int{}, kept: map[uint64]string{}}
		for range 1 + random.IntN(2) {
			s.delayLogSyncs(2 * time.Millisecond)
			producer, worker := Pick(random, s.Nodes).openClient(""), Pick(random, s.Nodes).openClient("")
			producer.declare("classic", "work")
			jobs.publish(producer, Pick(random, []int{0, 20, 20, 90}), 0)
			named := startNamedWorker(jobs, Pick(random, s.Nodes), 1+random.IntN(20))
			w.Must("set the prefetch", worker.Qos(Pick(random, []int{1, 2, 3, 40}), 0, false))
			deliveries := worker.subscribe("work", false)
			pause := Between(random, 0, 40*time.Millisecond)
			confirmed, pacing := Pick(random, []int{0, 15}), rand.New(rand.NewPCG(random.Uint64(), 0))
			w.running.Go(func() { jobs.publish(producer, confirmed, pause) })
			w.running.Go(func() { jobs.publishUnconfirmed(producer.conn, pacing) })
			w.running.Go(func() {
				for d := range deliveries {
					jobs.receive(d)
					time.Sleep(4 * time.Millisecond)
				}
			})
			time.Sleep(Between(random, 0, 90*time.Millisecond))
			cutPower(s, random)
			hangUp(producer.conn)
			hangUp(worker.conn)
			w.Must("take jobs", jobs.drain(Pick(random, s.Nodes).openClient(""), 10))
			named.resume(Pick(random, s.Nodes))
		}
		jobs.finish(Pick(random, s.Nodes).openClient(""))
		w.Check(EqualReplicas)
	})
}
