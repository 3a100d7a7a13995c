package bench

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The load of the comparison of message groups.
const (
	groupKeys      = 1000
	groupConsumers = 20
	groupPrefetch  = 20
	groupWindow    = 5000 // messages that are published and not yet consumed
	groupBacklog   = 1_000_000
)

// keyedTarget is one way to have consumers compete for messages that have their key as routing key.
type keyedTarget struct {
	name, url string
	arguments amqp.Table
	hashed    bool // a consistent-hash exchange fills one queue for each consumer
	ordered   bool // each key's messages must arrive in order
}

func groupsWith(inFlight int) amqp.Table {
	return amqp.Table{"x-queue-type": "quorum", "x-message-group-key": "routing-key", "x-message-group-in-flight": inFlight}
}

// keyedQueue is a declared keyedTarget.
type keyedQueue struct {
	keyedTarget
	t        *testing.T
	exchange string
	queues   []string
	ch       *amqp.Channel
	sent     uint64
}

func (x keyedTarget) channel(t *testing.T) *amqp.Channel {
	conn, err := amqp.Dial(x.url)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	return ch
}

// declare declares the target's exchange and queues, which last until the end of the test.
func (x keyedTarget) declare(t *testing.T) *keyedQueue {
	q := &keyedQueue{keyedTarget: x, t: t, exchange: t.Name() + " " + x.name, ch: x.channel(t)}
	kind, queues := "fanout", 1
	if x.hashed {
		kind, queues = "x-consistent-hash", groupConsumers
	}
	must(t, q.ch.ExchangeDeclare(q.exchange, kind, true, false, false, false, nil))
	for i := range queues {
		name := fmt.Sprint(q.exchange, i)
		_, err := q.ch.QueueDeclare(name, true, false, false, false, x.arguments)
		must(t, err)
		must(t, q.ch.QueueBind(name, "1", q.exchange, false, nil))
		t.Cleanup(func() { _, _ = q.ch.QueueDelete(name, false, false, false) })
		q.queues = append(q.queues, name)
	}
	must(t, q.ch.Confirm(false))
	return q
}

// publish publishes a message that has its key and a rising number.
func (q *keyedQueue) publish(key uint64) *amqp.DeferredConfirmation {
	q.sent++
	body := make([]byte, 256)
	binary.BigEndian.PutUint64(body, key)
	binary.BigEndian.PutUint64(body[8:], q.sent)
	m := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
	confirm, err := q.ch.PublishWithDeferredConfirm(q.exchange, fmt.Sprint(key), false, false, m)
	must(q.t, err)
	return confirm
}

// fill publishes n messages with a number of keys, and waits for their confirms.
func (q *keyedQueue) fill(n, keys int) {
	for i := range n {
		if confirm := q.publish(uint64(i % keys)); i%groupWindow == 0 || i == n-1 {
			confirm.Wait()
		}
	}
}

// consume starts the consumers, each with its own connection. They call done after each message.
func (q *keyedQueue) consume(keys int, done func()) {
	last := make([]atomic.Uint64, keys)
	for i := range groupConsumers {
		ch := q.channel(q.t)
		must(q.t, ch.Qos(groupPrefetch, 0, false))
		deliveries, err := ch.Consume(q.queues[i%len(q.queues)], "", false, false, false, false, nil)
		must(q.t, err)
		go func() {
			for d := range deliveries {
				key, number := binary.BigEndian.Uint64(d.Body), binary.BigEndian.Uint64(d.Body[8:])
				if before := last[key].Swap(number); q.ordered && before > number {
					q.t.Errorf("%s: message %d of the key %d has come after %d", q.name, number, key, before)
				}
				_ = d.Ack(false) // it fails only at the end of the test
				done()
			}
		}()
	}
}

// runner starts the consumers, and returns a function that sends n messages through the queue. That
// function returns their rate.
func (q *keyedQueue) runner(key func() uint64) func(n int) float64 {
	window := make(chan struct{}, groupWindow)
	q.consume(groupKeys, func() { <-window })
	return func(n int) float64 {
		began := time.Now()
		for range n {
			window <- struct{}{}
			q.publish(key())
		}
		for range groupWindow { // all places are free once all messages are consumed
			window <- struct{}{}
		}
		rate := float64(n) / time.Since(began).Seconds()
		for range groupWindow {
			<-window
		}
		return rate
	}
}

func middle(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// TestMessageGroups compares the throughput of a queue with message groups with that of an ordinary
// queue, and of RabbitMQ's consistent-hash exchange. Without -measure it is a smoke test.
//
//	go test ./interop/bench -run 'MessageGroups$' -count=1 -v -args -measure -rounds=5
func TestMessageGroups(t *testing.T) {
	if *measuring && !wanted("groups") {
		return
	}
	url := ours(t, 1).URLs()[0]
	targets := []keyedTarget{
		{name: "ordinary queue", url: url, arguments: quorum},
		{name: "groups, 1 in flight", url: url, arguments: groupsWith(1), ordered: true},
		{name: "groups, 20 in flight", url: url, arguments: groupsWith(groupPrefetch), ordered: true},
	}
	n, last := 200, 1
	if *measuring {
		n, last = 50_000, *rounds
	}
	if *measuring && *withRabbit {
		rabbit := harness.StartRabbitMQ4(t, "rabbitmq_consistent_hash_exchange")
		targets = append(targets, keyedTarget{name: "RabbitMQ, hashed", url: rabbit.URL, arguments: quorum, hashed: true, ordered: true})
	}
	r := rand.New(rand.NewPCG(1, 1))
	var report strings.Builder
	for _, keys := range []struct {
		name string
		next func() uint64
	}{{"even", func() uint64 { return r.Uint64N(groupKeys) }}, {"skewed", rand.NewZipf(r, 1.1, 1, groupKeys-1).Uint64}} {
		t.Run(keys.name, func(t *testing.T) {
			var runners []func(int) float64
			for _, target := range targets {
				runners = append(runners, target.declare(t).runner(keys.next))
				runners[len(runners)-1](n / 10) // the warm-up
			}
			rates := make([][]float64, len(targets))
			for range last {
				for _, i := range r.Perm(len(targets)) {
					rates[i] = append(rates[i], runners[i](n))
				}
			}
			for i, target := range targets {
				fmt.Fprintf(&report, "%s keys, %s: %.0f messages a second, %.2f of the ordinary queue's; rounds %.0f\n",
					keys.name, target.name, middle(rates[i]), middle(rates[i])/middle(rates[0]), rates[i])
			}
		})
	}
	t.Log("\n" + report.String())
}

// TestMessageGroupsBesideABusyKey measures the time from a publish to its delivery, in an empty queue and
// in one with a backlog of another key. Without -measure it is a smoke test.
//
//	go test ./interop/bench -run BesideABusyKey -count=1 -v -args -measure
func TestMessageGroupsBesideABusyKey(t *testing.T) {
	backlog, samples := 200, 5
	if *measuring {
		backlog, samples = groupBacklog, 1000
	}
	if *measuring && !wanted("groups") {
		return
	}
	url := ours(t, 1).URLs()[0]
	var probes []func() time.Duration
	for _, n := range []int{0, backlog} {
		q := keyedTarget{name: fmt.Sprint(n), url: url, arguments: groupsWith(1)}.declare(t)
		q.fill(n, 1)
		deliveries, err := q.channel(t).Consume(q.queues[0], "", false, false, false, false, nil)
		must(t, err)
		if n > 0 {
			<-deliveries // its consumer never acknowledges it
		}
		probes = append(probes, func() time.Duration {
			began := time.Now()
			q.publish(1)
			d := <-deliveries
			took := time.Since(began)
			must(t, d.Ack(false))
			if d.RoutingKey != "1" {
				t.Error("a second message of the blocked group was delivered")
			}
			return took
		})
	}
	times := make([][]time.Duration, len(probes))
	for i := range samples * len(probes) {
		times[i%len(probes)] = append(times[i%len(probes)], probes[i%len(probes)]())
	}
	for i, list := range times {
		t.Logf("with %d waiting messages: median %v, 99th percentile %v, at most %v",
			i*backlog, medianTime(list), list[len(list)*99/100], list[len(list)-1])
	}
}

// TestMessageGroupsWithManyKeys measures the broker's CPU time for each message of a backlog that has a
// thousand keys, or a key for each message. Without -measure it is a smoke test.
//
//	go test ./interop/bench -run WithManyKeys -count=1 -v -args -measure
func TestMessageGroupsWithManyKeys(t *testing.T) {
	n := 2 * groupKeys
	if *measuring {
		n = groupBacklog
	}
	if *measuring && !wanted("groups") {
		return
	}
	for _, keys := range []int{groupKeys, n} {
		t.Run(fmt.Sprint(keys), func(t *testing.T) {
			c := ours(t, 1)
			q := keyedTarget{url: c.URLs()[0], arguments: groupsWith(1), ordered: true}.declare(t)
			before, err := c.spent()
			must(t, err)
			q.fill(n, keys)
			consumed := make(chan struct{}, n)
			q.consume(keys, func() { consumed <- struct{}{} })
			for range n {
				<-consumed
			}
			after, err := c.spent()
			must(t, err)
			t.Logf("%d keys: %v of CPU time for each message", keys, after.minus(before).cpu/time.Duration(n))
		})
	}
}
