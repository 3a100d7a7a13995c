package v091

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/session"
)

// burst is n published messages as they lie in the socket's buffer.
func burst(n, size int) []byte {
	one := publish(1, "amq.direct", "routing.key", string(make([]byte, size)))
	return bytes.Repeat(one, n)
}

func TestPublishingAllocatesNothing(t *testing.T) {
	g := opened(t, 1)
	g.session.quiet = true
	b := burst(100, 256)
	split := len(b) - 300 // the last message is split over two read bursts
	if n := testing.AllocsPerRun(20, func() {
		used := g.recv.Input(b[:split])
		g.recv.Input(b[used:])
	}); n > 0 {
		t.Errorf("%v allocations for 100 messages", n)
	}
}

func TestAcknowledgingAllocatesNothing(t *testing.T) {
	g := opened(t, 1)
	g.session.quiet = true
	var b []byte
	for i := range uint64(100) {
		b = wire.AppendMethod(b, 1, &wire.BasicAck{DeliveryTag: 2 * i})
	}
	if n := testing.AllocsPerRun(20, func() { g.recv.Input(b) }); n > 0 {
		t.Errorf("%v allocations for 100 acks", n)
	}
}

func TestDeliveringAllocatesNothing(t *testing.T) {
	g := opened(t, 1)
	g.session.quiet = true
	g.send.w = io.Discard.(socket)
	var events []session.Event
	for i := range uint64(100) {
		events = append(events, delivery(1, i+1, "hello"), confirmed(1, 1))
	}
	if n := testing.AllocsPerRun(20, func() { _ = g.send.Send(events, nil) }); n > 0 {
		t.Errorf("%v allocations for 100 deliveries and confirms", n)
	}
}

func BenchmarkPublish(b *testing.B) {
	for _, size := range []int{16, 256, 4096} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			g := opened(b, 1)
			g.session.quiet = true
			const n = 100
			in := burst(n, size)
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				g.recv.Input(in)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/msg")
		})
	}
}

func BenchmarkDeliver(b *testing.B) {
	for _, size := range []int{16, 256, 4096} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			g := opened(b, 1)
			g.session.quiet = true
			g.send.w = io.Discard.(socket)
			const n = 100
			var events []session.Event
			for i := range uint64(n) {
				events = append(events, delivery(1, i+1, string(make([]byte, size))))
			}
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				_ = g.send.Send(events, nil)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/msg")
		})
	}
}
