//go:build interop

package growth

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

const (
	fragments = 4
	jobs      = "jobs" // the vhost and its queue
)

// jobsCluster has a vhost with four fragments on three nodes. Its clients are at a proxy, so that
// the death of a leader rarely ends a connection.
type jobsCluster struct {
	*harness.Cluster
	t     *testing.T
	proxy *harness.Node

	clients    uint64
	publishers []*jobClient

	mu       sync.Mutex
	ordered  bool // each publisher's messages must arrive in order
	seen     map[uint64]*jobClient
	resent   int
	next     map[uint32]uint32 // by publisher
	firstBad error
}

func startJobs(t *testing.T) *jobsCluster {
	c, proxies := harness.StartWithProxies(t, harness.Options{Nodes: 3, Direct: true, Args: []string{"--groups", fmt.Sprint(fragments)}}, 1)
	x := &jobsCluster{Cluster: c, t: t, proxy: proxies[0], seen: map[uint64]*jobClient{}, next: map[uint32]uint32{}}
	operator{t, c.Node(1)}.run("vhosts add %s --fragments %d", jobs, fragments)
	must(t, harness.MakeVhost("http://"+x.proxy.Admin, jobs))
	return x
}

// jobClient is a named session, so that it resumes if a slow election ends its connection.
type jobClient struct {
	*amqp.Channel
	url, session string
	connection   *amqp.Connection
	resumed      bool
	sent         uint32
}

// client returns a connected client. Clients go to the fragments in turn.
func (x *jobsCluster) client() *jobClient {
	x.t.Helper()
	c := &jobClient{url: x.proxy.URL() + jobs}
	for i := 0; i == 0 || xxhash.Sum64String(c.session)%fragments != x.clients%fragments; i++ {
		c.session = fmt.Sprintf("client %d.%d", x.clients, i)
	}
	x.clients++
	must(x.t, c.connect(x.t.Context()))
	_, err := c.QueueDeclare(jobs, true, false, false, false, nil)
	must(x.t, err)
	return c
}

// connect opens a connection, which ends with ctx, and a channel with confirms.
func (c *jobClient) connect(ctx context.Context) error {
	if c.resumed = c.connection != nil; c.resumed {
		_ = c.connection.CloseDeadline(time.Now().Add(time.Second))
	}
	properties := amqp.Table{"x-session-id": c.session, "x-session-expiry": "3600", "x-session-on-close": "keep"}
	return harness.Await(harness.Patience, func(context.Context) error {
		if ctx.Err() != nil { // the test has ended
			return nil
		}
		connection, err := amqp.DialConfig(c.url, amqp.Config{Heartbeat: time.Minute, Properties: properties})
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = connection.CloseDeadline(time.Now().Add(time.Second)) })
		ch, err := connection.Channel()
		if err != nil {
			return err
		}
		c.connection, c.Channel = connection, ch
		return ch.Confirm(false)
	})
}

func (x *jobsCluster) addPublishers(n int) {
	for range n {
		x.publishers = append(x.publishers, x.client())
	}
}

// publish has each publisher send count messages. The result waits for their confirms.
func (x *jobsCluster) publish(count int) (wait func()) {
	const burst = 100
	var all sync.WaitGroup
	ctx := x.t.Context()
	for id, p := range x.publishers {
		all.Go(func() {
			for left := count; left > 0 && ctx.Err() == nil; {
				err := p.send(ctx, uint32(id), min(left, burst))
				if err == nil {
					left -= burst
				} else if p.IsClosed() {
					err = p.connect(ctx)
				}
				if err != nil {
					x.fail(fmt.Errorf("publisher %d: %w", id, err))
					return
				}
			}
		})
	}
	return func() { x.t.Helper(); all.Wait(); must(x.t, x.fault()) }
}

// send publishes the next messages. After an error, the next call sends the same ones.
func (c *jobClient) send(ctx context.Context, id uint32, count int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*harness.Patience)
	defer cancel()
	var confirms []*amqp.DeferredConfirmation
	for i := range uint32(count) {
		confirm, err := c.PublishWithDeferredConfirm("", jobs, true, false, amqp.Publishing{
			Headers: amqp.Table{"x-pub-name": "p", "x-pub-seq": int64(c.sent + i + 1)},
			Body:    binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, id), c.sent+i),
		})
		if err != nil {
			return err
		}
		confirms = append(confirms, confirm)
	}
	for _, confirm := range confirms {
		if ok, err := confirm.WaitContext(ctx); !ok {
			return errors.Join(errors.New("a message is not confirmed"), err)
		}
	}
	c.sent += uint32(count)
	return nil
}

func (c *jobClient) subscribe(prefetch int) (<-chan amqp.Delivery, error) {
	if err := c.Qos(prefetch, 0, false); err != nil {
		return nil, err
	}
	return c.Consume(jobs, "c", false, false, false, false, nil)
}

// subscribe starts a consumer that acknowledges nothing.
func (x *jobsCluster) subscribe(prefetch int) <-chan amqp.Delivery {
	deliveries, err := x.client().subscribe(prefetch)
	must(x.t, err)
	return deliveries
}

// consume starts a consumer that checks and acknowledges its messages.
func (x *jobsCluster) consume(prefetch int) {
	c, ctx := x.client(), x.t.Context()
	go func() {
		for ctx.Err() == nil {
			if deliveries, err := c.subscribe(prefetch); err == nil {
				for d := range deliveries {
					x.record(c, d)
					_ = d.Ack(false) // or the resumed session gets it again
				}
			}
			if err := c.connect(ctx); err != nil {
				x.fail(err)
				return
			}
		}
	}()
}

// record checks a delivery. Only a resumed session may get a message again, and only its own.
func (x *jobsCluster) record(c *jobClient, d amqp.Delivery) {
	key := binary.BigEndian.Uint64(d.Body)
	publisher, number := uint32(key>>32), uint32(key)
	x.mu.Lock()
	defer x.mu.Unlock()
	resent := d.Redelivered && c.resumed
	if resent && x.seen[key] == c {
		x.resent++
		return
	}
	if x.firstBad == nil && (x.seen[key] != nil || d.Redelivered && !resent || x.ordered && number != x.next[publisher]) {
		x.firstBad = fmt.Errorf("message %d of publisher %d arrives when %d is due; seen before: %v, redelivered: %v",
			number, publisher, x.next[publisher], x.seen[key] != nil, d.Redelivered)
	}
	x.seen[key], x.next[publisher] = c, number+1
}

func (x *jobsCluster) fail(err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.firstBad = errors.Join(x.firstBad, err)
}

func (x *jobsCluster) fault() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.firstBad
}

func (x *jobsCluster) consumed() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.seen)
}

// awaitConsumed waits until n messages have been consumed, as long as their number rises.
func (x *jobsCluster) awaitConsumed(n int) {
	x.t.Helper()
	for before := x.consumed(); before < n; before = x.consumed() {
		must(x.t, harness.Await(harness.Patience, func(context.Context) error {
			if x.consumed() == before {
				return fmt.Errorf("%d of %d messages are consumed", before, n)
			}
			return nil
		}))
	}
	must(x.t, x.fault())
}

// awaitEmpty waits until no fragment has a message in any state, so that none can arrive again.
func (x *jobsCluster) awaitEmpty() {
	x.t.Helper()
	must(x.t, harness.Await(harness.Patience, func(ctx context.Context) error {
		var q struct{ Messages int }
		if err := x.proxy.Get(ctx, "/api/queues/"+jobs+"/"+jobs, &q); err != nil || q.Messages > 0 {
			return errors.Join(fmt.Errorf("the queue has %d messages", q.Messages), err)
		}
		return nil
	}))
	must(x.t, x.fault())
}

// killLeader kills a group's leader, and starts it again after meanwhile.
func (x *jobsCluster) killLeader(group uint64, meanwhile func()) {
	x.t.Helper()
	leader, _, err := x.WaitLeader(group, harness.Patience)
	must(x.t, err)
	x.Node(leader).Kill9()
	meanwhile()
	must(x.t, x.Node(leader).Start())
	must(x.t, x.WaitReady(harness.Patience))
}

// pulled returns the messages that the nodes have pulled since they last started.
func (x *jobsCluster) pulled() (sum int) {
	x.t.Helper()
	for _, n := range x.Running() {
		metrics, err := n.Metrics(x.t.Context())
		must(x.t, err)
		sum += int(metrics["understudy_pulled_messages_total"])
	}
	return sum
}

// terms returns the sum of the fragments' Raft terms, which rises with each change of a leader.
func (x *jobsCluster) terms() (sum int) {
	x.t.Helper()
	for i := range uint64(fragments) {
		_, term, err := x.WaitLeader(i+1, harness.Patience)
		must(x.t, err)
		sum += int(term)
	}
	return sum
}

// applied returns the last entry of each fragment's group.
func (x *jobsCluster) applied() (list [fragments]float64) {
	x.t.Helper()
	must(x.t, x.Fingerprints(harness.Patience))
	for i := range list {
		list[i] = float64(x.Applied(x.t.Context(), 1, uint64(i+1)))
	}
	return list
}

func TestGrowthCase14EachMessageOfFourFragmentsIsConsumedOnceWhileLeadersDie(t *testing.T) {
	const clients = 16
	x, total := startJobs(t), 32_000
	if *long {
		total = 1_000_000
	}
	x.addPublishers(clients)
	for range clients {
		x.consume(100)
	}
	before, phase := x.applied(), total/fragments
	for i := range fragments {
		confirmed := x.publish(phase / clients)
		x.awaitConsumed(i*phase + phase/4)
		x.killLeader(uint64(i+1), confirmed)
	}
	x.awaitConsumed(total)
	x.awaitEmpty()
	after, sum := x.applied(), 0.0
	for i := range after {
		sum += after[i] - before[i]
	}
	t.Logf("%d messages were consumed, and %d resent to resumed sessions; the running nodes have pulled %d", x.consumed(), x.resent, x.pulled())
	for i := range after {
		share := (after[i] - before[i]) / sum
		t.Logf("group %d applied %.3f of %.0f entries", i+1, share, sum)
		if *long && math.Abs(share*fragments-1) > 0.2 { // a short run has too few entries
			t.Errorf("group %d is more than 20 %% from a quarter", i+1)
		}
	}
}

func TestGrowthCase15OneConsumerDrainsAllFragmentsInOrder(t *testing.T) {
	const publishers, prefetch = 2 * fragments, 50
	x, each := startJobs(t), 1000
	if *long {
		each = 10_000
	}
	x.ordered = true
	x.addPublishers(publishers)
	x.publish(each)()
	before := x.applied()
	time.Sleep(3 * time.Second) // several times as long as any pull takes to begin
	if after := x.applied(); after != before || x.pulled() != 0 {
		t.Fatalf("without consumers %d messages were pulled, and the logs have grown from %v to %v", x.pulled(), before, after)
	}
	terms := x.terms()
	x.consume(prefetch)
	x.awaitConsumed(publishers * each)
	x.awaitEmpty()
	must(t, harness.Await(harness.Patience, func(context.Context) error { // a batch is counted after it has arrived
		got, want := x.pulled(), publishers*each*(fragments-1)/fragments
		// Balancing may move a leader, which then does not count its batches in transit.
		if inTransit := (x.terms() - terms) * (fragments - 1) * prefetch; got < want-inTransit || got > want+inTransit {
			return fmt.Errorf("%d messages were pulled, and the other fragments had %d", got, want)
		}
		return nil
	}))
	for i := range fragments { // both ends of the pulls, and the node that makes them, die in turn
		confirmed := x.publish(each / 2)
		x.awaitConsumed(x.consumed() + each)
		x.killLeader(uint64(i+1), confirmed)
	}
	x.awaitConsumed(publishers * (each + fragments*each/2))
	x.awaitEmpty()
}

func TestGrowthCase15NoMessageWaitsWhileAConsumerIsIdle(t *testing.T) {
	x, limit := startJobs(t), harness.Patience
	if *long {
		limit = 2 * time.Second
	}
	x.addPublishers(fragments)
	for range fragments { // each fragment has a consumer that takes one message, and never finishes
		x.subscribe(1)
	}
	x.publish(1)()
	x.consume(1)
	var longest time.Duration
	for round := 1; round <= 10; round++ {
		began := time.Now()
		x.publish(1)()
		x.awaitConsumed(round * fragments)
		longest = max(longest, time.Since(began))
	}
	if t.Logf("the longest wait was %v", longest); longest > limit {
		t.Errorf("that is more than %v", limit)
	}
}

func TestAPullThatAnAsynchronousStandbyLacksIsReportedAndRecovered(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "2"}})
	former, next := p.Source.Node(1), operator{t, p.Standby.Node(1)}
	operator{t, former}.run("vhosts add %s --fragments 2", jobs)
	must(t, harness.MakeVhost("http://"+former.Admin, jobs))
	x := &jobsCluster{t: t, proxy: former}
	x.addPublishers(1) // the next client is in the other fragment
	bodies := [][]byte{bytes.Repeat([]byte("large "), 500_000), []byte("small")}
	for _, body := range bodies {
		if c, err := x.publishers[0].PublishWithDeferredConfirm("", jobs, true, false, amqp.Publishing{Body: body}); err != nil || !c.Wait() {
			t.Fatal("a message is not confirmed: ", err)
		}
	}
	must(t, p.WaitCaughtUp(harness.Patience))
	p.CutLinks()
	deliveries := x.subscribe(len(bodies))
	for range bodies {
		select {
		case <-deliveries:
		case <-time.After(harness.Patience):
			t.Fatal("no message is pulled")
		}
	}
	former.Kill9()
	if out := next.run("link promote"); !strings.Contains(out, "Fragmented vhosts: jobs.") {
		t.Errorf("the report does not warn of pulls:\n%s", out)
	}
	next.run("link lost-tail --data %s --amqp-url %s --into lost", former.Data, next.node.URL())
	client, err := amqp.Dial(next.node.URL() + "lost")
	must(t, err)
	defer client.Close()
	ch, err := client.Channel()
	must(t, err)
	for _, want := range bodies {
		if d, _, err := ch.Get(jobs, true); err != nil || !bytes.Equal(d.Body, want) || d.Headers["x-lost-vhost"] != jobs {
			t.Fatalf("recovered %d bytes with %v, want %d: %v", len(d.Body), d.Headers, len(want), err)
		}
	}
}
