package bench

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// TestOneMessageIsFoundAmongMany measures searches of the message history by id: their time and
// memory, and the confirms of another client meanwhile. The messages are consumed as they come, or
// after the last publish, or never. Without -measure it is a smoke test.
//
//	go test ./interop/bench -run FoundAmongMany -count=1 -v -args -measure [-messages=10000000]
func TestOneMessageIsFoundAmongMany(t *testing.T) {
	for _, outcome := range []string{"flowing", "drained", "waiting"} {
		t.Run(outcome, func(t *testing.T) { findAmongMany(t, outcome) })
	}
}

func numberedID(n int64) string { return fmt.Sprintf("order-%09d", n) }

// fillNumbered publishes the backlog's messages with the ids of numberedID, in rounds. It calls
// published after each round.
func (b *backlog) fillNumbered(t *testing.T, published func(count int64)) {
	f, err := rawclient.DialFrames(b.url(), rawclient.Handshake{})
	must(t, err)
	defer f.Close()
	_, err = f.Call("channel.open-ok", 1, "channel.open")
	must(t, err)
	one := rawclient.AppendCall(nil, 1, "basic.publish", "", b.queue(0), false, false)
	one = rawclient.AppendContent(one, 1, 1<<17, &rawclient.Properties{DeliveryMode: 2, MessageID: numberedID(0)}, make([]byte, b.bytes))
	id := one[bytes.Index(one, []byte(numberedID(0))):][:len(numberedID(0))]
	var round []byte
	for n := int64(0); n < b.length; round = round[:0] {
		for end := min(n+int64(b.window), b.length); n < end; n++ {
			round = append(round, one...)
			copy(id, numberedID(n+1))
		}
		must(t, f.Write(round))
		published(n)
	}
	_, err = f.Call("channel.close-ok", 1, "channel.close", 200, "", 0, 0)
	must(t, err)
}

func findAmongMany(t *testing.T, outcome string) {
	b := backlog{load: load{name: "history", nodes: 1, queues: 1, bytes: 256, window: 5000}, length: 1000, span: 100 * time.Millisecond}
	if *measuring {
		b.length = int64(*messages)
		b.span = 2 * time.Second
	}
	b.prefetch = 5000
	b.ackEvery = 100
	c := nodes{Cluster: harness.Start(t, harness.Options{Direct: true, Args: []string{"--link-hold-disk-percent", "100"}})}
	b.broker = c
	must(t, b.arrange(b.url(), b.declare))
	m := newMeter()
	m.Consuming.Add(1)
	consume := func() func() {
		return drive(t, func(ctx context.Context) { rawConsume(ctx, b.load, m, b.url(), b.names()) })
	}
	stop := func() {}
	if outcome == "flowing" {
		stop = consume()
	}
	b.fillNumbered(t, func(count int64) {
		must(t, m.until(func() bool { return outcome != "flowing" || m.Consumed.Load() >= count-4*int64(b.window) }))
		if count == b.length/10 {
			b.resident(t)
		}
	})
	if outcome == "drained" {
		stop = consume()
	}
	for at := m.Consumed.Load(); outcome != "waiting" && at < b.length; at = m.Consumed.Load() {
		must(t, m.hold(10*time.Millisecond))
		must(t, m.until(func() bool { return m.Consumed.Load() > at }))
	}
	stop()
	b.resident(t)
	for _, n := range []int64{0, b.length / 2, b.length - 1, b.length} {
		b.find(t, c.Node(1), n)
	}
	b.findUnderLoad(t, c.Node(1))
}

// find searches for the message with a number. The backlog has none with its length.
func (b *backlog) find(t *testing.T, node *harness.Node, n int64) {
	before := resident(t, node)
	peak := before
	cpuBefore, err := cpuOf(node.Pid())
	must(t, err)
	began := time.Now()
	done := make(chan string, 1)
	go func() {
		out, err := node.Command(t.Context(), "messages", "find", "--id", numberedID(n))
		done <- fmt.Sprintf("%s(error: %v)", out, err)
	}()
	for len(done) == 0 {
		loadgen.Wait(t.Context(), 10*time.Millisecond)
		peak = max(peak, resident(t, node))
	}
	took := time.Since(began)
	cpu, err := cpuOf(node.Pid())
	must(t, err)
	t.Logf("%s: %.2f s, %.2f s of the node's CPU, %d MB more memory",
		numberedID(n), took.Seconds(), (cpu - cpuBefore).Seconds(), (peak-before)/1e6)
	if out := <-done; strings.Contains(out, numberedID(n)+" in vhost") != (n < b.length) || !strings.Contains(out, "completely") {
		t.Errorf("the search answers: %s", out)
	}
}

// findUnderLoad compares the confirms of a client before and during a search.
func (b *backlog) findUnderLoad(t *testing.T, node *harness.Node) {
	b.rate = 2000
	_, alone := b.publish(t, b.rate)
	m := newMeter()
	m.Sampling.Store(true)
	defer drive(t, func(ctx context.Context) { libProduce(ctx, b.load, m, b.url(), b.names()) })()
	b.find(t, node, 0)
	must(t, m.hold(0))
	during, _ := m.latencies()
	t.Logf("confirms before: %v\nconfirms during: %v", alone, during)
}
