//go:build interop

package migration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// balancer returns an address whose connections go to the first of some others that accepts them.
func balancer(t *testing.T, to []string) string {
	return balancerBy(t, func() []string { return to })
}

// balancerBy is like balancer, but asks for the addresses at each connection.
func balancerBy(t *testing.T, to func() []string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	relay := func(a, b net.Conn) {
		_, _ = io.Copy(a, b)
		_ = a.Close()
	}
	serve := func(client net.Conn) {
		for _, address := range to() {
			if node, err := net.Dial("tcp", address); err == nil {
				go relay(client, node)
				relay(node, client)
				return
			}
		}
		_ = client.Close()
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go serve(client)
		}
	}()
	return l.Addr().String()
}

// secureCluster starts three nodes of RabbitMQ with TLS, and returns the flags with which a migration reaches them.
func secureCluster(t *testing.T) (nodes []*harness.RabbitMQ, flags []string) {
	certificate := filepath.Join(t.TempDir(), "rabbit.pem")
	if out, err := exec.Command("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=rabbit", "-days", "1",
		"-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", certificate+".key").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	amqps, https := loopback.Addresses(t, 3), loopback.Addresses(t, 3)
	var configs []string
	for i := range amqps {
		_, port, _ := net.SplitHostPort(https[i])
		configs = append(configs, fmt.Sprintf("listeners.ssl.1 = %s\nmanagement.ssl.ip = 127.0.0.1\nmanagement.ssl.port = %s\n"+
			"ssl_options.certfile = %s\nssl_options.keyfile = %[3]s.key\nmanagement.ssl.certfile = %[3]s\nmanagement.ssl.keyfile = %[3]s.key\n",
			amqps[i], port, certificate))
	}
	nodes = harness.StartConfiguredRabbitMQs(t, configs)
	return nodes, []string{
		"--from", "amqps://guest:guest@" + balancer(t, amqps) + "?cacertfile=" + url.QueryEscape(certificate),
		"--from-admin", "https://" + balancer(t, https),
	}
}

// jobs are the confirmed and the received messages of one queue.
type jobs struct {
	confirmed atomic.Int64
	received  sync.Map
}

// run publishes at one broker until ctx ends, and consumes at the other. It repeats a publish that is refused.
func (j *jobs) run(ctx context.Context, p *pair, queue string, from, to *amqp.Channel) (ended <-chan struct{}) {
	in, err := to.Consume(queue, "", true, false, false, false, nil)
	p.must(err)
	go func() {
		for d := range in {
			j.received.Store(d.MessageId, true)
		}
	}()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = repeat(ctx, 10*time.Millisecond, func() error {
			m := amqp.Publishing{MessageId: strconv.FormatInt(j.confirmed.Load(), 10), DeliveryMode: amqp.Persistent}
			if publish(from, "amq.direct", queue, m) == nil {
				j.confirmed.Add(1)
			}
			return nil
		})
	}()
	return done
}

// await waits until so many messages are confirmed and received.
func (j *jobs) await(t *testing.T, n int64) {
	t.Helper()
	if err := harness.Await(3*harness.Timeout, func(context.Context) error {
		for i := range n {
			if _, ok := j.received.Load(strconv.FormatInt(i, 10)); !ok {
				return fmt.Errorf("message %d of %d is missing", i, n)
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// The killed node has the migration's connections, and leads the queues. The applications use another.
func TestAMigrationFromAClusterWithTLSOutlastsTheKillOfANode(t *testing.T) {
	nodes, flags := secureCluster(t)
	p := brokers{nodes[1], harness.StartNode(t, harness.Options{})}.pair(t, "cluster")
	for _, queue := range []string{"arriving", "leaving"} {
		p.declare(nodes[0].URL+p.vhost, queue, "amq.direct", queue, amqp.Table{"x-queue-type": "quorum"})
	}
	p.importDefinitions()
	_, err := p.node.Command(t.Context(), append([]string{"migrate", "start", "--vhosts", p.vhost}, flags...)...)
	p.must(err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var arriving, leaving jobs
	first := arriving.run(ctx, p, "arriving", p.channel(p.there), p.channel(p.here))
	second := leaving.run(ctx, p, "leaving", p.channel(p.here), p.channel(p.there))
	arriving.await(t, 200)
	leaving.await(t, 200)
	nodes[0].Kill9()
	arriving.await(t, arriving.confirmed.Load()+500)
	leaving.await(t, leaving.confirmed.Load()+500)
	stop()
	<-first
	<-second
	arriving.await(t, arriving.confirmed.Load())
	leaving.await(t, leaving.confirmed.Load())
	t.Log(p.migrate("status"))
}

// The first connection of a migration holds its lock. The killed node has all others, and so the queues that they declare.
func TestTheCopyOfAnIdleTransientQueueReturnsAfterTheKillOfItsNode(t *testing.T) {
	nodes := harness.StartConfiguredRabbitMQs(t, make([]string, 3))
	p := brokers{nodes[0], harness.StartNode(t, harness.Options{})}.pair(t, "transient")
	address := func(node int) string {
		return strings.TrimSuffix(strings.TrimPrefix(nodes[node].URL, "amqp://guest:guest@"), "/")
	}
	from := balancerBy(t, func() []string {
		if strings.Contains(p.askRabbitMQ("GET", "/api/queues/transient?columns=exclusive", ""), "true") {
			return []string{address(2), address(0)}
		}
		return []string{address(0)}
	})
	_, err := p.node.Command(t.Context(), "migrate", "start", "--vhosts", p.vhost,
		"--from", "amqp://guest:guest@"+from, "--from-admin", nodes[0].Admin)
	p.must(err)
	ch := p.channel(p.here)
	_, err = ch.QueueDeclare("idle", false, false, false, false, nil)
	p.must(errors.Join(err, ch.QueueBind("idle", "idle", "amq.topic", false, nil)))
	p.awaitRoutable(p.there, "idle")
	if place := p.askRabbitMQ("GET", "/api/queues/transient/idle?columns=node", ""); !strings.Contains(place, "2@") {
		t.Fatalf("the copy is at %s", place)
	}
	nodes[2].Kill9()
	nodes[2].Start() // only now does RabbitMQ delete the queue
	p.awaitRoutable(p.there, "idle")
}
