package v10

import (
	"fmt"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// silentSession is a session that takes everything and does nothing.
type silentSession struct{ endpoint.Session }

func (silentSession) Forbids(*message.Record) string { return "" }

func (silentSession) Do(entry.Addressed)                                 {}
func (silentSession) Publish(uint16, bool, bool, *message.Record)        {}
func (silentSession) Settle(uint16, entry.Outcome, bool, uint64, uint64) {}
func (silentSession) Note(*entry.ReaderNote)                             {}
func (silentSession) Progress(uint16, string, uint64)                    {}
func (silentSession) Written(uint16, uint64) error                       { return nil }
func (silentSession) Grant() session.Grant                               { return session.Grant{} }
func (silentSession) AwaitApplied() bool                                 { return true }
func (silentSession) Abandoned() bool                                    { return false }
func (silentSession) Certified() bool                                    { return false }
func (silentSession) Refresh(string) error                               { return nil }
func (silentSession) Login(sasl.Credentials) (string, error)             { return "guest", nil }
func (silentSession) Attach(session.Attach, endpoint.Info) (endpoint.Session, error) {
	return silentSession{}, nil
}
func (silentSession) Join(session.Attach, session.Endpoint) (endpoint.Session, error) {
	return silentSession{}, nil
}
func (silentSession) Heartbeats(_, _ time.Duration) {}

// rig is a receiver and a sender without a connection, with a publisher on handle 0 and a consumer
// on handle 1.
type rig struct {
	*receiver
	*sender
	publisher, consumer *inLink
}

func newRig(t testing.TB) *rig {
	t.Helper()
	opts := &endpoint.Options{}
	opts.EnsureDefaults()
	sh, log := &shared{Status: &endpoint.Status{}}, slog.New(slog.DiscardHandler)
	r := newReceiver(opts, log, silentSession{}, endpoint.NewOutbox(), sh, awaitOpen)
	g := &rig{
		receiver: r,
		sender:   newSender(log, sh, func() endpoint.Session { return silentSession{} }, func(f func(*receiver)) { f(r) }, io.Discard),
	}
	queue := amqp10.Append(nil, "/queues/q")
	for _, x := range []wire.Composite{
		&wire.Open{ContainerID: "c", MaxFrameSize: 1 << 17}, &wire.Begin{IncomingWindow: 1 << 30}, &wire.Attach{
			Name:   "p",
			Target: wire.Append(nil, &wire.Target{Address: queue}),
		},
		&wire.Attach{Name: "c", Handle: 1, Receiver: true, Source: wire.Append(nil, &wire.Source{Address: queue})},
	} {
		r.Input(wire.AppendFrame(nil, wire.TypeAMQP, 0, x))
		g.exchange(t)
	}
	s := r.sessions[0]
	g.publisher, g.consumer = s.links[0], s.links[1]
	return g
}

// exchange passes the output that the connection's reading half has queued to its writing half.
func (g *rig) exchange(t testing.TB) {
	events, notices, _ := g.out.Take(nil, nil)
	if err := g.Send(events, notices); err != nil {
		t.Fatal(err)
	}
}

// burst is n messages as they lie in the socket's buffer.
func burst(n, size int) []byte {
	body := amqp10.Append(amqp10.Append(nil, amqp10.Described{Descriptor: uint64(amqp10.SectionHeader), Value: amqp10.List{true}}),
		amqp10.Described{Descriptor: uint64(amqp10.SectionData), Value: amqp10.Binary(make([]byte, size))})
	var b []byte
	for id := range uint32(n) {
		frame, at := wire.BeginFrame(b, wire.TypeAMQP, 0)
		frame = wire.Append(frame, &wire.Transfer{DeliveryID: wire.Some(id), DeliveryTag: []byte("tag"), MessageFormat: wire.Some(0)})
		b = append(wire.FinishFrame(frame, at, len(body)), body...)
	}
	return b
}

func TestPublishingAllocatesNothing(t *testing.T) {
	g, b := newRig(t), burst(100, 256)
	if n := testing.AllocsPerRun(20, func() {
		g.publisher.granted.Store(g.publisher.received.Load() + 100)
		g.Input(b)
		g.publisher.unsettled.take(100)
	}); n > 1 {
		t.Errorf("%v allocations for 100 messages", n)
	}
}

func deliveries10(g *rig, n, size int) []session.Event {
	record := message.AppendRecord(nil, &message.Record{
		Form:       message.FormAMQP091,
		RoutingKey: []byte("q"),
		Properties: []byte{0x10, 0, 2},
		BodySize:   uint64(size),
	})
	record = append(record, make([]byte, size)...)
	events := make([]session.Event, n)
	for i := range events {
		e := &events[i]
		e.Kind = core.EffectDelivered
		e.Channel = g.consumer.channel
		e.Tag = uint64(i + 1)
		e.Record, e.Size = record, uint32(len(record))
	}
	return events
}

func BenchmarkPublish(b *testing.B) {
	for _, size := range []int{16, 256, 4096} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			g, in := newRig(b), burst(100, size)
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				g.publisher.granted.Store(g.publisher.received.Load() + 100)
				g.Input(in)
				g.publisher.unsettled.take(100)
				g.exchange(b) // passes the session's window to the sender
			}
			if int(g.publisher.received.Load()) != 100*b.N {
				b.Fatal("not all were taken")
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/100, "ns/msg")
		})
	}
}

func BenchmarkDeliver(b *testing.B) {
	for _, size := range []int{16, 256, 4096} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			g := newRig(b)
			events := deliveries10(g, 100, size)
			session := g.receiver.sessions[0]
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				g.sender.sessions[0].window = 1 << 30
				_ = g.Send(events, nil)
				session.deliveries.settle(0, 1<<31, func(uint32, delivery) {})
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/100, "ns/msg")
		})
	}
}
