package bench

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const reconnectingClients = 8000

// floods publish and consume as fast as they can, with far more unconfirmed messages than a node lets in.
var floods = []load{
	{name: "one-small", raw: true, queues: 1, bytes: 16, window: 200_000, prefetch: 1000, ackEvery: 100},
	{name: "many-small", raw: true, queues: 1000, bytes: 16, window: 200, prefetch: 1000, ackEvery: 100},
	{name: "many-64KiB", raw: true, queues: 100, bytes: 64 << 10, window: 20, prefetch: 20, ackEvery: 10},
	{name: "many-1MiB", queues: 20, bytes: 1 << 20, window: 10, prefetch: 10, ackEvery: 1},
}

// TestANeighbourDuringAFlood prints a Markdown table of another vhost's waits while a vhost without limits floods their Raft
// group, and while its AMQP clients reconnect. It runs only with -only=fleet; without -measure it is a smoke test.
func TestANeighbourDuringAFlood(t *testing.T) {
	if !*measuring && wanted("fleet") {
		withNeighbour(t, 1, func(url string) string { return reconnectAll(t, url, 10) })
	}
	if !*measuring || *only == "" || !wanted("fleet") {
		return
	}
	var report strings.Builder
	report.WriteString("| Nodes | Load | Result |" + waitsHeading(3))
	run := func(name string, nodes int, disturb func(t *testing.T, url string) string) {
		t.Run(fmt.Sprint(name, "-", nodes), func(t *testing.T) {
			result, w := withNeighbour(t, nodes, func(url string) string { return disturb(t, url) })
			fmt.Fprintf(&report, "| %d | %s | %s |%s", nodes, name, result, w.cells())
			if w.confirm > tenantGoal {
				t.Errorf("the other vhost's 99th percentile of a confirm is %v", w.confirm)
			}
		})
	}
	for _, nodes := range []int{1, 3} {
		for _, l := range floods {
			run(l.name, nodes, func(t *testing.T, url string) string {
				f, err := measure(other{urls: []string{url}}, l, time.Second, *duration/2)
				must(t, err)
				return fmt.Sprintf("%.0f messages/s", f.publishRate)
			})
		}
		run("reconnect", nodes, func(t *testing.T, url string) string { return reconnectAll(t, url, reconnectingClients) })
	}
	fmt.Println(report.String()) // t.Log would indent the table
}

// withNeighbour starts a cluster with one data group, and calls disturb with the URL of a vhost at the neighbour's node.
func withNeighbour(t *testing.T, nodes int, disturb func(url string) (result string)) (string, waits) {
	c := harness.Start(t, harness.Options{Nodes: nodes, Direct: true, FrontEnds: true, Args: []string{"--groups=1"}})
	defer c.Stop()
	must(t, harness.MakeVhost("http://"+c.Node(1).Admin, noisyVhost))
	stop := startNeighbour(t, c.Node(1))
	began := time.Now()
	result := disturb(c.Node(1).URL() + noisyVhost)
	ended := time.Now()
	return result, waitsOf(stop(), began, ended)
}

// reconnectAll lets AMQP clients connect at the same moment, and then drop their connections and return in each storm.
func reconnectAll(t *testing.T, url string, clients int) (result string) {
	sockets := make([]net.Conn, clients)
	connect := func(i int) error {
		c, err := amqp.DialConfig(url, amqp.Config{Dial: func(_, address string) (_ net.Conn, err error) {
			sockets[i], err = dialSpread(address)
			return sockets[i], err
		}})
		if err != nil {
			return err
		}
		ch, err := c.Channel()
		if err != nil {
			return err
		}
		q, err := ch.QueueDeclare("", false, false, true, false, nil)
		if err != nil {
			return err
		}
		_, err = ch.Consume(q.Name, "", true, false, false, false, nil)
		return err
	}
	patiently := func(i int) error { // the old and the new sockets together can exceed the node's limit
		return harness.Await(harness.Timeout, func(context.Context) error { return connect(i) })
	}
	must(t, forEach(clients, clients, patiently))
	began := time.Now()
	for range fleetStorms {
		must(t, forEach(clients, clients, func(i int) error {
			_ = sockets[i].Close()
			return patiently(i)
		}))
	}
	took := time.Since(began) / fleetStorms
	for _, socket := range sockets {
		_ = socket.Close()
	}
	return fmt.Sprintf("%d clients in %.1f s", clients, took.Seconds())
}
