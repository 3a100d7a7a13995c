package amqp_test

import (
	"io"
	"log/slog"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/replay"
)

// conversation10 returns the frames of a client that publishes value, as an annotation and as the
// message-id of a management request, and receives both back.
func conversation10(value any) (links, messages []byte) {
	frame := func(b []byte, x wire.Composite, payload []byte) []byte {
		b, at := wire.BeginFrame(b, wire.TypeAMQP, 0)
		return append(wire.FinishFrame(wire.Append(b, x), at, len(payload)), payload...)
	}
	for i, address := range []string{"q", "q", "/management", "/management"} {
		handle := uint32(i)
		links = frame(links, &wire.Attach{
			Name: address, Handle: handle, Receiver: i%2 == 1, SenderSettleMode: uint8(2 - i/2), InitialDeliveryCount: wire.Some(0),
			Source: terminus(&wire.Source{Address: address10(address)}), Target: terminus(&wire.Target{Address: address10(address)}),
		}, nil)
		if i%2 == 1 {
			messages = frame(messages, &wire.Flow{
				IncomingWindow: 1000,
				Handle:         wire.Some(handle),
				DeliveryCount:  wire.Some(0),
				LinkCredit:     wire.Some(10),
			}, nil)
		}
	}
	annotated := amqp10.AppendSection(nil, amqp10.SectionMessageAnnotations, amqp10.Map{{Key: amqp10.Symbol("x-opt-list"), Value: value}})
	messages = frame(messages, &wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{0}}, append(annotated, data10("body")...))
	request := amqp10.AppendSection(nil, amqp10.SectionProperties, amqp10.List{value, nil, "/queues/q", "GET", "$me"})
	request = amqp10.AppendSection(request, amqp10.SectionValue, nil)
	return links, frame(messages, &wire.Transfer{Handle: 2, DeliveryID: wire.Some(1), DeliveryTag: []byte{1}, Settled: true}, request)
}

// converse opens an AMQP 1.0 session to a new in-memory broker, sends each chunk of bytes, and
// returns the broker's replies and its panics. wrap replaces the broker's end of the connection.
func converse(t *testing.T, wrap func(net.Conn) net.Conn, bursts ...[]byte) (answers []byte, recovered map[panics.Scope]panics.Summary) {
	log := panics.Recording(slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError})))
	replay.Test(t, func(t *testing.T) {
		m := newMemory(t)
		s := amqp.New(amqp.Options{Logger: log, Endpoint: endpoint.Options{
			Attach: endpoint.Sessions(m.broker), Look: m.look(),
			Authenticate: func(user, _ string, _ net.Addr) (string, error) { return user, nil },
		}})
		client, server := net.Pipe()
		s.Take(wrap(server))
		read := make(chan []byte)
		go func() {
			b, _ := io.ReadAll(client)
			read <- b
		}()
		opening := wire.AppendFrame([]byte(v10.Header), wire.TypeAMQP, 0, opened())
		opening = wire.AppendFrame(opening, wire.TypeAMQP, 0, &wire.Begin{IncomingWindow: 1000, OutgoingWindow: 1000, HandleMax: 100})
		_ = client.SetWriteDeadline(time.Now().Add(time.Minute))
		for _, b := range append([][]byte{opening}, bursts...) {
			_, _ = client.Write(b) // the broker may have closed the connection
			synctest.Wait()
		}
		_ = client.Close()
		answers = <-read
		time.Sleep(time.Minute) // simulated time, in which every timer expires
		synctest.Wait()
		attached := slices.ContainsFunc(m.machine.Sessions("/", &core.Place{}, 10_000),
			func(x core.SessionInfo) bool { return x.Node != 0 })
		if s.Sockets() > 0 || attached {
			t.Errorf("%d sockets are left; a session is attached: %v", s.Sockets(), attached)
		}
	})
	return answers, panics.Recorded(log)
}

func unchanged(nc net.Conn) net.Conn { return nc }

var awkwardValues = []any{
	amqp10.Array{amqp10.Described{Descriptor: amqp10.Symbol("my:type"), Value: int32(1)}},
	amqp10.Array{nil, nil},
	amqp10.Array{amqp10.Array{}},
}

// FuzzConnection10 sends any bytes to an open session of AMQP 1.0, backed by a real state machine.
func FuzzConnection10(f *testing.F) {
	for _, value := range awkwardValues {
		links, messages := conversation10(value)
		f.Add(links, messages,
			wire.AppendFrame(nil, wire.TypeAMQP, 0, &wire.Disposition{Receiver: true, Settled: true, State: terminus(&wire.Modified{})}))
	}
	f.Fuzz(func(t *testing.T, first, second, third []byte) {
		if _, recovered := converse(t, unchanged, first, second, third); len(recovered) > 0 {
			t.Errorf("the broker panicked: %+v", recovered)
		}
	})
}
