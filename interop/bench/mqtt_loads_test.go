package bench

import (
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var mqttTurn = flag.Duration("mqtt-turn", 1500*time.Millisecond, "how long one broker runs an MQTT load in each round")

const mqttPayloadBytes = 256

// mqttLoad is a number of topics, each with one publisher and its own subscribers.
type mqttLoad struct {
	name                string
	topics, subscribers int
	inFlight            int    // a publisher's messages that lack their PUBACK or a delivery
	receiveMaximum      uint16 // a subscriber's unacknowledged messages
	bestEffort          bool   // all clients use QoS 0 instead of 1
}

var (
	mqttLoads = []mqttLoad{
		{name: "single", topics: 1, subscribers: 1, inFlight: 1, receiveMaximum: 10},
		{name: "pair", topics: 1, subscribers: 1, inFlight: mqttWindow, receiveMaximum: mqttWindow},
		{name: "50-pairs", topics: 50, subscribers: 1, inFlight: 20, receiveMaximum: 10},
		{name: "qos0", topics: 1, subscribers: 1, inFlight: mqttWindow, receiveMaximum: 10, bestEffort: true},
		{name: "qos0-burst", topics: 1, subscribers: 1, inFlight: 50_000, receiveMaximum: 10, bestEffort: true},
	}
	mqttFanOut = mqttLoad{name: "fan-out", topics: 1, subscribers: 1000, inFlight: 10, receiveMaximum: 10}
)

// TestMQTTLoads prints a Markdown table of the rates of Understudy, RabbitMQ and Mosquitto. Without
// -measure it is a smoke test on one node.
func TestMQTTLoads(t *testing.T) {
	if !wanted("mqtt") {
		return
	}
	one, _ := startUnderstudyMQTT(t, 1)
	if !*measuring {
		few := mqttLoad{name: "few", topics: 2, subscribers: 3, inFlight: 4, receiveMaximum: 2}
		few.compare(t, 1, 20*time.Millisecond, one)
		few.name = "few-qos0"
		few.bestEffort = true
		few.compare(t, 1, 20*time.Millisecond, one)
		return
	}
	three, _ := startUnderstudyMQTT(t, 3)
	brokers := append([]mqttBroker{three, one}, startOtherMQTT(t, 3, 1)...)
	var report strings.Builder
	report.WriteString("| Load | Broker | At its PUBACK, a message is | Deliveries/s | Lowest to highest | CPU, µs | p50, ms | p99, ms |\n")
	report.WriteString("|---|---|---|---|---|---|---|---|\n")
	for _, l := range mqttLoads {
		t.Run(l.name, func(t *testing.T) { report.WriteString(l.compare(t, *rounds, *mqttTurn, brokers...)) })
	}
	for _, b := range brokers { // one at a time, because RabbitMQ is never idle with so many queues
		t.Run(mqttFanOut.name+"/"+b.name, func(t *testing.T) { report.WriteString(mqttFanOut.compare(t, *rounds, *mqttTurn, b)) })
		b.stop()
	}
	fmt.Println(report.String()) // t.Log would indent the table
}

// compare lets the brokers take turns, and returns a table row for each.
func (l mqttLoad) compare(t *testing.T, rounds int, turn time.Duration, brokers ...mqttBroker) string {
	topics := make([][]*mqttTopic, len(brokers))
	for i, b := range brokers {
		for n := range l.topics {
			topics[i] = append(topics[i], l.openTopic(t, b, n))
		}
		l.takeTurn(t, b, topics[i], turn/2) // warms up
	}
	results := make([][]figures, len(brokers))
	for range rounds {
		for _, i := range rand.Perm(len(brokers)) {
			results[i] = append(results[i], l.takeTurn(t, brokers[i], topics[i], turn))
		}
	}
	var rows strings.Builder
	for i, b := range brokers {
		var rates []float64
		var latencies []time.Duration
		for _, f := range results[i] {
			rates = append(rates, f.consumeRate)
			latencies = append(latencies, f.e2e.samples...)
		}
		middle := medians(results[i])
		latency := percentilesOf(latencies)
		fmt.Fprintf(&rows, "| %s | %s | %s | %.0f | %.0f to %.0f | %.1f | %.2f | %.2f |\n",
			l.name, b.name, b.durability, middle.consumeRate, slices.Min(rates), slices.Max(rates), middle.cpu, latency.p50, latency.p99)
	}
	t.Log("\n" + rows.String())
	return rows.String()
}

// takeTurn publishes for the length of a turn, and measures until the last message has arrived.
func (l mqttLoad) takeTurn(t *testing.T, b mqttBroker, topics []*mqttTopic, turn time.Duration) figures {
	before, err := b.spent()
	must(t, err)
	began := time.Now()
	latencies := make([][]time.Duration, len(topics))
	must(t, forEach(len(topics), len(topics), func(i int) (err error) {
		latencies[i], err = topics[i].publishFor(turn)
		return err
	}))
	took := time.Since(began)
	after, err := b.spent()
	must(t, err)
	all := slices.Concat(latencies...)
	deliveries := float64(len(all) * l.subscribers)
	f := after.minus(before).per(deliveries)
	f.consumeRate = deliveries / took.Seconds()
	f.e2e.samples = all
	return f
}

// mqttTopic is a publisher and its subscribers.
type mqttTopic struct {
	name        string
	publisher   *mqttClient
	subscribers []*mqttClient
	published   int
	awaited     int                // packets for each message: its deliveries, and at QoS 1 its PUBACK
	flights     []mqttFlight       // a ring, indexed by the message's number
	completed   chan time.Duration // the latency of each message that has its PUBACK and all deliveries
	failed      chan error
}

// mqttFlight is a message in flight.
type mqttFlight struct {
	sent    time.Time
	awaited atomic.Int64 // the PUBACK and the deliveries that are missing
}

// openTopic connects the clients of the load's nth topic. They read until the test ends.
func (l mqttLoad) openTopic(t *testing.T, b mqttBroker, n int) *mqttTopic {
	var readers sync.WaitGroup
	t.Cleanup(readers.Wait)
	x := &mqttTopic{
		name:        fmt.Sprint(l.name, "/", n),
		subscribers: make([]*mqttClient, l.subscribers),
		awaited:     l.subscribers,
		flights:     make([]mqttFlight, l.inFlight),
		completed:   make(chan time.Duration, l.inFlight),
		failed:      make(chan error, 1+l.subscribers),
	}
	must(t, forEach(l.subscribers, 16, func(i int) (err error) {
		s := mqttSession{id: fmt.Sprint(l.name, "-", n, "-", i), receiveMaximum: l.receiveMaximum, bestEffort: l.bestEffort}
		x.subscribers[i], err = s.open(t, b.address(n+i), x.name)
		return err
	}))
	var err error
	x.publisher, err = mqttSession{id: fmt.Sprint(l.name, "-", n), receiveMaximum: 1, bestEffort: l.bestEffort}.open(t, b.address(n+1))
	must(t, err)
	if !l.bestEffort {
		x.awaited++
		readers.Go(func() { x.count(func(int) error { return x.publisher.awaitPuback() }) })
	}
	for _, c := range x.subscribers {
		readers.Go(func() { x.count(c.receiveNumber) })
	}
	return x
}

// receiveNumber receives a message, which must be the publisher's nth.
func (c *mqttClient) receiveNumber(n int) error {
	payload, err := c.receive()
	if err == nil && (len(payload) != mqttPayloadBytes || binary.BigEndian.Uint64(payload) != uint64(n)) {
		err = fmt.Errorf("expected message %d, but got %d bytes that start with %.8x", n, len(payload), payload)
	}
	return err
}

func numberedPayload(n int) []byte {
	payload := make([]byte, mqttPayloadBytes)
	binary.BigEndian.PutUint64(payload, uint64(n))
	return payload
}

// count records one client's packet for each message, until await fails.
func (x *mqttTopic) count(await func(n int) error) {
	for n := 0; ; n++ {
		if err := await(n); err != nil {
			x.failed <- err
			return
		}
		if f := &x.flights[n%len(x.flights)]; f.awaited.Add(-1) == 0 {
			x.completed <- time.Since(f.sent)
		}
	}
}

// publishFor publishes for the length of a turn, at least once, and returns each message's latency.
func (x *mqttTopic) publishFor(turn time.Duration) (latencies []time.Duration, err error) {
	end := time.Now().Add(turn)
	timeout := time.After(turn + harness.Timeout)
	for sent := 0; err == nil; {
		inFlight := sent - len(latencies)
		if inFlight < len(x.flights) && (sent == 0 || time.Now().Before(end)) {
			err = x.publishNext()
			sent++
			continue
		}
		if inFlight == 0 {
			break
		}
		select {
		case latency := <-x.completed:
			latencies = append(latencies, latency)
		case err = <-x.failed:
		case <-timeout:
			err = fmt.Errorf("%d messages to %s lack their PUBACK or a delivery", inFlight, x.name)
		}
	}
	return latencies, err
}

func (x *mqttTopic) publishNext() error {
	n := x.published
	x.published++
	f := &x.flights[n%len(x.flights)]
	f.sent = time.Now()
	f.awaited.Store(int64(x.awaited))
	return x.publisher.publish(n, x.name, numberedPayload(n))
}
