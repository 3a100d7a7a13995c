package bench

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const pipelinedBatch = 10_000

// pipelined returns a step that publishes with confirms, while another connection consumes and acknowledges.
func (c shapeClient) pipelined() func() {
	_, consumer := c.connect()
	queue := c.durableQueue(consumer)
	must(c.t, consumer.Qos(1000, 0, false))
	deliveries := c.consume(consumer, queue, false)
	_, publisher := c.connect()
	must(c.t, publisher.Confirm(false))
	return func() {
		var publishing sync.WaitGroup
		defer publishing.Wait()
		publishing.Go(func() {
			for range pipelinedBatch {
				_ = publisher.Publish("", queue, false, false, smallMessage) // the consumer would miss the message
			}
		})
		for range pipelinedBatch {
			must(c.t, c.receive(deliveries).Ack(false))
		}
	}
}

// startHAProxy returns the URL and the process of an HAProxy in TCP mode.
func startHAProxy(t *testing.T, to string) (url string, pid int) {
	address := loopback.Addresses(t, 1)[0]
	const format = "global\nmaxconn 400\nlisten amqp\nmode tcp\nbind %s\n" +
		"timeout connect 5s\ntimeout client 1h\ntimeout server 1h\nserver n %s\n"
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	must(t, os.WriteFile(file, fmt.Appendf(nil, format, address, to), 0o600))
	cmd := exec.CommandContext(t.Context(), "haproxy", "-db", "-f", file)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	url = "amqp://guest:guest@" + address + "/"
	harness.Eventually(t, func(context.Context) error {
		conn, err := amqp.Dial(url)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return url, cmd.Process.Pid
}

// TestSidecarShapes compares the sidecar with HAProxy in front of the same node: make bench ONLY=sidecar
func TestSidecarShapes(t *testing.T) {
	if *measuring && !wanted("sidecar") {
		return
	}
	n := harness.Start(t, harness.Options{Direct: true}).Node(1)
	other := n.URL()
	chosen := slices.Clone(shapes[:5])
	if *measuring {
		other, _ = startHAProxy(t, n.AMQP)
		chosen = append(chosen, shape{name: "pipelined", prepare: shapeClient.pipelined})
	}
	targets := []shapeTarget{{name: "HAProxy", url: other}, {name: "the sidecar", url: harness.StartSidecar(t, n.AMQP).URL()}}
	for _, s := range chosen {
		t.Run(s.name, func(t *testing.T) { logRatio(t, s.measure(t, targets)) })
	}
}

func logRatio(t *testing.T, times [][]time.Duration) {
	t.Logf("ms per step: HAProxy %s, sidecar %s, ratio %.2f",
		medianCell(times[0]), medianCell(times[1]), medianTime(times[1]).Seconds()/medianTime(times[0]).Seconds())
}

// TestSidecarCrowd measures the memory for many idle connections, and their pause when their node is killed.
func TestSidecarCrowd(t *testing.T) {
	count := 10
	if *measuring {
		count = 1000
	}
	if *measuring && !wanted("sidecar") {
		return
	}
	c := harness.Start(t, harness.Options{Nodes: 3, Direct: true, Args: []string{"--groups", "1"}})
	leader, _, err := c.WaitLeader(1, harness.Timeout)
	must(t, err)
	sidecar := harness.StartSidecar(t, c.Node(leader).AMQP)
	empty, err := sidecar.VmRSS()
	must(t, err)
	channels := make([]*amqp.Channel, count)
	for i := range channels {
		_, channels[i] = shapeClient{shapeTarget: shapeTarget{url: sidecar.URL()}, t: t}.connect()
	}
	_, direct := shapeClient{shapeTarget: shapeTarget{url: c.Node(leader%3 + 1).URL()}, t: t}.connect()
	if *measuring {
		time.Sleep(10 * time.Second)
	}
	crowded, err := sidecar.VmRSS()
	must(t, err)
	t.Logf("memory: %.1f MB, and %.1f kB for each idle connection", float64(empty)/1e6, float64(crowded-empty)/1e3/float64(count))

	c.Node(leader).Kill9()
	killed := time.Now()
	var resuming sync.WaitGroup
	for _, ch := range channels {
		resuming.Go(func() {
			if err := ch.Tx(); err != nil { // this request needs the log
				t.Error(err)
			}
		})
	}
	ownErr := direct.Tx()
	own := time.Since(killed)
	resuming.Wait()
	t.Logf("pause: %v at another node (error: %v), and %v more until %d connections had resumed",
		own, ownErr, time.Since(killed)-own, count)
}

// TestSidecarIdleConnections compares the nodes' CPU time for idle connections, directly and behind a sidecar.
func TestSidecarIdleConnections(t *testing.T) {
	count, settle, period := 10, time.Duration(0), time.Second
	if *measuring {
		count, settle, period = 3000, 20*time.Second, time.Minute
	}
	if *measuring && !wanted("sidecar") {
		return
	}
	measure := func(t *testing.T, protected bool) (cores float64) {
		c := harness.Start(t, harness.Options{Nodes: 3, Direct: true, Args: []string{"--groups", "1"}})
		urls := []string{c.Node(1).URL(), c.Node(2).URL(), c.Node(3).URL()}
		if protected {
			sidecar := harness.StartSidecar(t, c.Node(1).AMQP, "--to", c.Node(2).AMQP, "--to", c.Node(3).AMQP)
			urls = []string{sidecar.URL()}
		}
		for i := range count {
			shapeClient{shapeTarget: shapeTarget{url: urls[i%len(urls)]}, t: t}.connect()
		}
		used := func() (sum time.Duration) {
			for id := 1; id <= 3; id++ {
				cpu, err := c.Node(id).CPU()
				must(t, err)
				sum += cpu
			}
			return sum
		}
		time.Sleep(settle)
		before := used()
		time.Sleep(period)
		return (used() - before).Seconds() / period.Seconds()
	}
	var direct, protected float64
	t.Run("direct", func(t *testing.T) { direct = measure(t, false) })
	t.Run("protected", func(t *testing.T) { protected = measure(t, true) })
	t.Logf("%d idle connections take %.1f%% of a core directly, and %.1f%% behind a sidecar: ratio %.2f",
		count, 100*direct, 100*protected, protected/direct)
}
