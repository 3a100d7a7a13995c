//go:build interop

package soak

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	// All flows together write about 1 MB a second, so that a log fills and drops dozens of files in
	// an hour. They publish at the same moments, which saves syncs.
	interval  = 500 * time.Millisecond
	bodyBytes = 32 << 10
	// backlog is how many confirmed messages a consumer leaves waiting, so that a fault has some to lose.
	backlog = 3 * prefetch
	// A publisher reconnects after this many messages, so that a leak per connection adds up.
	messagesPerConnection = 20
	// callTimeout is the time after which a client tries its next node.
	callTimeout = 10 * time.Second
)

// traffic is a publisher and a consumer for each flow, and the ledger of their messages.
type traffic struct {
	rig     *rig
	history *checker.History
	flows   []*flow

	stopPublishers, stopConsumers context.CancelFunc
	publishers, consumers         sync.WaitGroup
}

// flow is the messages of one queue or topic.
type flow struct {
	protocol
	queue string
	nodes []map[string]string // the listeners of the nodes that its clients try in turn
	tls   *tls.Config

	mu         sync.Mutex
	waiting    map[checker.ID]bool // confirmed or being published, and not yet received
	backlog    int
	received   int // without repeats
	subscribed bool
	lastErr    error
}

// startTraffic gives each protocol a flow through the lasting nodes, and one through the others.
func startTraffic(r *rig) *traffic {
	t := &traffic{rig: r, history: checker.NewHistory()}
	for i, p := range protocols {
		t.add(p, p.name+"-lasting", r.home.ports[0], r.away.ports[0])
		first, second := 1+i%2, 2-i%2
		t.add(p, p.name+"-others", r.home.ports[first], r.away.ports[first], r.home.ports[second], r.away.ports[second])
	}
	var publishing, consuming context.Context
	publishing, t.stopPublishers = context.WithCancel(r.t.Context())
	consuming, t.stopConsumers = context.WithCancel(r.t.Context())
	r.t.Cleanup(t.publishers.Wait)
	r.t.Cleanup(t.consumers.Wait)
	for _, f := range t.flows {
		t.consumers.Go(func() { f.consume(consuming, t.history) })
	}
	r.await(t.all("has subscribed", func(f *flow) bool { return f.subscribed })) // MQTT drops earlier messages
	for _, f := range t.flows {
		t.publishers.Go(func() { f.publish(publishing, t.history) })
	}
	return t
}

func (t *traffic) add(p protocol, queue string, nodes ...map[string]string) {
	t.rig.await(func(ctx context.Context) error {
		return t.rig.home.lasting().Put(ctx, "/api/queues/%2F/"+queue, `{"durable":true}`)
	})
	t.flows = append(t.flows, &flow{
		protocol: p, queue: queue, nodes: nodes, tls: t.rig.certificates.client, waiting: map[checker.ID]bool{}, backlog: backlog,
	})
}

// all returns the condition that something holds for every flow.
func (t *traffic) all(description string, holds func(*flow) bool) func(context.Context) error {
	return func(context.Context) error {
		var errs []error
		for _, f := range t.flows {
			f.locked(func() {
				if !holds(f) {
					errs = append(errs, errors.Join(fmt.Errorf("%s never %s", f.queue, description), f.lastErr))
				}
			})
		}
		return errors.Join(errs...)
	}
}

// counts returns how many messages each flow has carried.
func (t *traffic) counts() map[*flow]int {
	counts := map[*flow]int{}
	for _, f := range t.flows {
		f.locked(func() { counts[f] = f.received })
	}
	return counts
}

// carry waits until each flow has carried a number of messages more than at an earlier time. The
// timeout applies to each message.
func (t *traffic) carry(since map[*flow]int, messages int) {
	for n := range messages {
		t.rig.await(t.all("carried its messages", func(f *flow) bool { return f.received > since[f]+n }))
	}
}

// finish stops the publishers, lets the consumers empty their queues, and checks the ledger.
func (t *traffic) finish() *checker.Report {
	t.stopPublishers()
	t.publishers.Wait()
	for _, f := range t.flows {
		f.locked(func() { f.backlog = 0 })
	}
	if err := poll(recoveryTimeout, t.all("became empty", func(f *flow) bool { return len(f.waiting) == 0 })); err != nil {
		t.rig.t.Error(err)
	}
	t.stopConsumers()
	t.consumers.Wait()
	return checker.Check(t.history, nil)
}

func (f *flow) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// tick waits for the next multiple of the interval, and reports whether ctx is still alive.
func tick(ctx context.Context) bool {
	return task.Sleep(ctx, time.Until(time.Now().Truncate(interval).Add(interval)))
}

// guard runs one call of a client, and closes the connection if it takes too long.
type guard func(call func() error) error

// visit connects again and again until ctx ends. After an error it tries the flow's next node.
func visit[F sendFunc | receiveFunc](ctx context.Context, f *flow, r role[F], work func(F, guard) error) {
	for node := 0; ctx.Err() == nil; {
		err := connect(ctx, f, r, f.nodes[node%len(f.nodes)][r.listener], work)
		if err != nil {
			f.locked(func() { f.lastErr = err })
			node++
			tick(ctx)
		}
	}
}

func connect[F sendFunc | receiveFunc](ctx context.Context, f *flow, r role[F], address string, work func(F, guard) error) error {
	socket, err := net.DialTimeout("tcp", address, callTimeout)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	guarded := func(call func() error) error {
		defer time.AfterFunc(callTimeout, end).Stop()
		return call()
	}
	var client F
	err = guarded(func() (err error) {
		conn := net.Conn(tls.Client(socket, f.tls))
		if strings.HasPrefix(r.listener, "web-") {
			if conn, err = harness.UpgradeToWebSocket(conn); err != nil {
				return err
			}
		}
		client, err = r.open(ctx, conn, f.queue)
		return err
	})
	if err != nil {
		return err
	}
	return work(client, guarded)
}

func (f *flow) publish(ctx context.Context, history *checker.History) {
	record, number := history.Producer()
	visit(ctx, f, f.publisher, func(send sendFunc, guarded guard) error {
		for sent := 0; sent < messagesPerConnection && tick(ctx); sent++ {
			a := checker.Attempt{Producer: number, Seq: uint64(len(record.Attempts)), Queue: f.queue, At: history.Now()}
			_, _ = rand.Read(a.ID[:]) // it never fails
			body := checker.Body(a.ID, number, a.Seq, bodyBytes)
			a.Sum = checker.Sum(body)
			index := record.Publish(a)
			f.locked(func() { f.waiting[a.ID] = true })
			if err := guarded(func() error { return send(body) }); err != nil {
				f.locked(func() { delete(f.waiting, a.ID) })
				return err
			}
			record.Settle(index, checker.Confirmed, history.Now())
		}
		return nil
	})
}

func (f *flow) consume(ctx context.Context, history *checker.History) {
	visit(ctx, f, f.consumer, func(receive receiveFunc, guarded guard) error {
		f.locked(func() { f.subscribed = true })
		record := history.Consumer(false)
		take := func() error {
			body, ack, err := receive()
			if err != nil {
				return err
			}
			id, ok := checker.BodyID(body)
			// Every delivery counts as a possible repeat, which turns off the checks of duplicates and order.
			record.Deliver(checker.Delivery{
				ID: id, Malformed: !ok, Queue: f.queue, Sum: checker.Sum(body), Redelivered: true, At: history.Now(),
			})
			record.Ack()
			f.noteReceived(id)
			return ack()
		}
		for tick(ctx) {
			for f.hasSurplus() {
				if err := guarded(take); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (f *flow) hasSurplus() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.waiting) > f.backlog
}

func (f *flow) noteReceived(id checker.ID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting[id] {
		f.received++
	}
	delete(f.waiting, id)
}
