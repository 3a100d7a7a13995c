package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/testing/checker"
)

const (
	jobFragments = 4
	jobsName     = "jobs" // the name of the vhost and of its queue
	pulledMetric = "understudy_pulled_messages_total"
)

// jobQueue is a fragmented queue on three nodes, with one publisher in each fragment. Its clients
// are at a proxy, so that the death of a leader ends no connection.
type jobQueue struct {
	*World
	proxy     *Node
	history   *checker.History
	clients   []scriptedClient // the publishers first
	consuming sync.WaitGroup
}

func startJobQueue(w *World) *jobQueue {
	s := startSiteOfGroups(w, 3, jobFragments)
	q := &jobQueue{World: w, proxy: s.joinProxy(), history: checker.NewHistory()}
	q.proxy.mustSubmit(http.MethodPut, "/api/cluster/balance", `{"on":false}`) // a deposed leader does not count its last pulls
	s.createVhost(jobsName, fmt.Sprintf(`{"fragments":%d}`, jobFragments))
	for range jobFragments {
		q.addClient().declare("classic", jobsName)
		q.history.Producer()
	}
	return q
}

// addClient connects one more client. Successive clients use the vhost's fragments in turn.
func (q *jobQueue) addClient() scriptedClient {
	c := q.proxy.openInFragment(jobsName, len(q.clients)%jobFragments)
	q.clients = append(q.clients, c)
	return c
}

// publish makes each publisher send messages sequentially. The returned function waits for the
// confirms.
func (q *jobQueue) publish(each int) (await func()) {
	var publishing sync.WaitGroup
	for i, record := range q.history.Producers {
		c := q.clients[i]
		publishing.Go(func() {
			for range each {
				seq := uint64(len(record.Attempts))
				id := checker.ID{byte(i), byte(seq >> 8), byte(seq)}
				body := checker.Body(id, i, seq, 0)
				attempt := record.Publish(checker.Attempt{ID: id, Producer: i, Seq: seq, Queue: jobsName, Sum: checker.Sum(body)})
				pending, err := c.PublishWithDeferredConfirm("", jobsName, true, false, amqp.Publishing{Body: body})
				if err != nil || !pending.Wait() {
					q.Errorf("message %d of publisher %d is not confirmed (error: %v)", seq, i, err)
					return
				}
				record.Settle(attempt, checker.Confirmed, q.history.Now())
			}
		})
	}
	done := make(chan struct{})
	go func() {
		publishing.Wait()
		close(done)
	}()
	return func() { nextFrom(q.World, "the confirms", done) }
}

// subscribe starts a consumer in the next fragment.
func (q *jobQueue) subscribe(prefetch int) <-chan amqp.Delivery {
	c := q.addClient()
	q.Must("set the prefetch", c.Qos(prefetch, 0, false))
	return c.subscribe(jobsName, false)
}

// consume starts a consumer in the next fragment, which records and acknowledges its messages.
func (q *jobQueue) consume(prefetch int) {
	deliveries, record := q.subscribe(prefetch), q.history.Consumer(false)
	q.consuming.Go(func() {
		for d := range deliveries {
			id, ok := checker.BodyID(d.Body)
			record.Deliver(checker.Delivery{
				ID: id, Malformed: !ok, Queue: jobsName, Sum: checker.Sum(d.Body), Redelivered: d.Redelivered, At: q.history.Now(),
			})
			record.Ack()
			_ = d.Ack(false) // a failed ack shows later, as a queue that is not empty
		}
	})
}

func (q *jobQueue) awaitConsumed() {
	q.t.Helper()
	q.Await("every message is consumed", func() error {
		if left := q.history.Confirmed() - q.history.Delivered(); left > 0 {
			return fmt.Errorf("%d are left", left)
		}
		return nil
	})
}

// killEachLeader kills the leader of each fragment in turn, while messages are under way.
func (q *jobQueue) killEachLeader() {
	random := q.Random("scenario")
	for fragment := range jobFragments {
		leader := q.proxy.Site.awaitLeaderOf(fragment + 1)
		confirmed := q.publish(50)
		time.Sleep(Between(random, 20*time.Millisecond, 120*time.Millisecond))
		leader.Kill()
		confirmed()
		leader.Start()
		q.AwaitReady()
	}
}

// finish requires that each message was delivered exactly once.
func (q *jobQueue) finish() {
	q.awaitConsumed()
	q.proxy.awaitText("/api/queues/jobs/jobs", `"messages":0,`)
	for _, c := range q.clients {
		hangUp(c.conn)
	}
	q.consuming.Wait()
	if r := checker.Check(q.history, nil); !r.OK() || r.Redelivered > 0 {
		q.Errorf("%v: %v", r, r.Examples)
	}
}

// applied returns the last entry of each fragment's group, and their sum.
func (q *jobQueue) applied() (each []float64, sum float64) {
	q.Check(EqualReplicas)
	for _, g := range mustGet[[]api.Group](q.Nodes()[0], "/api/groups")[1:] {
		each = append(each, float64(g.Applied))
		sum += float64(g.Applied)
	}
	return each, sum
}

func TestFourFragmentsShareTheWorkAndDeliverEachMessageOnceWhileLeadersDie(t *testing.T) {
	Run(t, 1, func(w *World) {
		q := startJobQueue(w)
		for range jobFragments {
			q.consume(100)
		}
		q.killEachLeader()
		q.history.WaiveOrder(jobsName) // there are several consumers
		q.finish()
		each, sum := q.applied()
		if slices.Min(each) < 0.8*sum/jobFragments || slices.Max(each) > 1.2*sum/jobFragments {
			w.Errorf("the groups have applied %v entries, want a quarter each, within 20 %%", each)
		}
	})
}

func TestOneConsumerDrainsAllFragmentsInOrderWhileLeadersDie(t *testing.T) {
	const backlog = 100
	Run(t, 1, func(w *World) {
		q := startJobQueue(w)
		q.publish(backlog)()
		_, before := q.applied()
		time.Sleep(3 * time.Second) // several times as long as any pull takes to begin
		if _, after := q.applied(); after != before || q.proxy.Site.sumOf(pulledMetric) != 0 {
			w.Errorf("without consumers, messages were pulled or the logs have grown: from %v to %v entries", before, after)
		}
		q.consume(20)
		q.awaitConsumed()
		time.Sleep(time.Second) // a batch is counted after it has arrived
		if pulled := q.proxy.Site.sumOf(pulledMetric); pulled != backlog*(jobFragments-1) {
			w.Errorf("%v messages were pulled, and each other fragment had %d", pulled, backlog)
		}
		q.killEachLeader()
		q.finish()
	})
}

func TestNoMessageOfAFragmentWaitsWhileAConsumerIsIdle(t *testing.T) {
	Run(t, 1, func(w *World) {
		q := startJobQueue(w)
		for fragment := range jobFragments { // each has a consumer that takes one message, and never finishes
			busy := q.subscribe(1)
			q.clients[fragment].store(jobsName, "endless")
			nextFrom(w, "a delivery", busy)
		}
		q.consume(1)
		for range 10 {
			began := time.Now()
			q.publish(1)()
			q.awaitConsumed()
			w.wantWithin("a delivery from each fragment", time.Since(began), 2*time.Second)
		}
	})
}
