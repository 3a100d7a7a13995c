package amqp_test

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/replay"
)

// tunnelPublish returns the frames of a message to the queue q on channel 1.
func tunnelPublish(sections []byte) []byte {
	b := wire.AppendMethod(nil, 1, &wire.BasicPublish{RoutingKey: []byte("q")})
	return wire.AppendBody(wire.AppendHeader(b, 1, exact.Class, uint64(len(sections)), []byte{0, 0}), 1, sections)
}

// tunnelOpening opens a tunnel whose channel 1 has a delivery from the queue q.
func tunnelOpening() []byte {
	b := wire.AppendMethod([]byte(v091.Header), 0, &wire.ConnectionStartOk{Mechanism: "PLAIN", Response: []byte("\x00guest\x00guest")})
	b = wire.AppendMethod(b, 0, &wire.ConnectionTuneOk{})
	b = exact.Append(b, &exact.Tunnel{Version: exact.TunnelVersion, Container: "fuzz"})
	b = exact.Append(b, &exact.Hello{Session: "fuzz", Attempt: 1, Version: exact.Version, Seed: "seed"})
	b = wire.AppendMethod(b, 0, &wire.ConnectionOpen{VirtualHost: "/"})
	b = exact.Append(b, &exact.Receipt{Credit: 1 << 20})
	b = wire.AppendMethod(b, 1, &wire.ChannelOpen{})
	b = exact.AppendOn(b, 1, &exact.Command{Of: exact.KindDeclareQueue, Name: "q"})
	b = exact.AppendOn(b, 1, &exact.Command{Of: exact.KindConsume, Name: "q"})
	return append(b, tunnelPublish(data10("first"))...)
}

// throughTunnel sends bursts of input to an open tunnel of a new in-memory broker, and returns the broker's output.
func throughTunnel(t *testing.T, bursts ...[]byte) (output []byte) {
	log := panics.Recording(slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError})))
	replay.Test(t, func(t *testing.T) {
		m := newMemory(t)
		s := amqp.New(amqp.Options{Logger: log, Endpoint: endpoint.Options{
			Attach: endpoint.Sessions(m.broker), Look: m.look(),
			Authenticate: func(user, _ string, _ net.Addr) (string, error) { return user, nil },
		}})
		client, server := net.Pipe()
		s.Take(server)
		read := make(chan []byte)
		go func() {
			b, _ := io.ReadAll(client)
			read <- b
		}()
		_ = client.SetWriteDeadline(time.Now().Add(time.Minute))
		for _, b := range append([][]byte{tunnelOpening()}, bursts...) {
			_, _ = client.Write(b) // the broker may have closed the connection
			synctest.Wait()
		}
		_ = client.Close()
		output = <-read
		time.Sleep(time.Minute)
		var sessions []core.SessionInfo
		m.View(func(machine *core.View) { sessions = machine.Sessions("/", &core.Place{}, 10) })
		attached := slices.ContainsFunc(sessions, func(x core.SessionInfo) bool { return x.Node != 0 })
		if s.Sockets() > 0 || attached {
			t.Errorf("%d sockets are left; a session is attached: %v", s.Sockets(), attached)
		}
	})
	if recovered := panics.Recorded(log); len(recovered) > 0 {
		t.Errorf("the broker panicked: %+v", recovered)
	}
	return output
}

// closeIn returns the reply code of the connection.close in a broker's output, or 0.
func closeIn(output []byte) uint16 {
	var f wire.Frame
	for n, _ := wire.Parse(output, 1<<30, &f); n > 0; n, _ = wire.Parse(output, 1<<30, &f) {
		var m wire.ConnectionClose
		if id, args, _ := wire.SplitMethod(f.Payload); f.Type == wire.FrameMethod && id == wire.IDConnectionClose && m.Decode(args) == nil {
			return m.ReplyCode
		}
		output = output[n:]
	}
	return 0
}

func TestATunnelTakesOnlyItsDocumentedOperations(t *testing.T) {
	on := func(f exact.Frame) []byte { return exact.AppendOn(nil, 1, f) }
	for name, c := range map[string]struct {
		input []byte
		want  uint16
	}{
		"a settlement":        {on(&exact.Settle{First: 1, Last: 1}), 0},
		"a method of 0-9-1":   {wire.AppendMethod(nil, 1, &wire.BasicGet{Queue: "q"}), wire.ReplyCommandInvalid},
		"an unknown command":  {on(&exact.Command{Of: exact.KindDischarge + 1}), wire.ReplyCommandInvalid},
		"an unknown outcome":  {on(&exact.Settle{Outcome: 99, First: 1, Last: 1}), wire.ReplyCommandInvalid},
		"malformed arguments": {on(&exact.Command{Of: exact.KindDeclareQueue, Name: "r", Arguments: []byte{9}}), wire.ReplyCommandInvalid},
		"another's reply queue": {
			on(&exact.Command{Of: exact.KindDeclareOwnQueue, Name: "amq.rabbitmq.reply-to.AAAAAAAAAAAAAAAAAAAAAA"}),
			wire.ReplyCommandInvalid,
		},
		"a malformed message": {tunnelPublish([]byte{0, 0x53, 0x75, 0xa0, 9}), wire.ReplySyntaxError},
		"an unknown query":    {exact.Append(nil, &exact.Query{About: 99}), wire.ReplyCommandInvalid},
		"another path": {exact.Append(nil, &exact.Query{About: exact.AboutAPI, Name: "GET", Other: "/debug"}),
			wire.ReplyCommandInvalid},
	} {
		if got := closeIn(throughTunnel(t, c.input)); got != c.want {
			t.Errorf("%s is answered by the close %d, want %d", name, got, c.want)
		}
	}
}

// FuzzTunnel sends two methods and a message to an open tunnel, backed by a real state machine.
func FuzzTunnel(f *testing.F) {
	payload := func(x exact.Frame) []byte {
		b := exact.Append(nil, x)
		return b[7 : len(b)-1]
	}
	for kind := exact.KindDeclareQueue; kind <= exact.KindProgress; kind++ {
		command := &exact.Command{Of: kind, Reply: true, Name: "q", Source: "amq.topic", Key: "topic", Number: 1}
		f.Add(payload(command), payload(&exact.Query{About: exact.Subject(kind%8 + 1), Name: "q", Channel: 1}), data10("body"))
	}
	settle := exact.Settle{Outcome: 3, First: 1, Last: 1, Annotations: []byte("\x03x-aV")}
	f.Add(payload(&settle), payload(&exact.Discharge{Settled: []exact.Settled{{Channel: 1, Settle: settle}}}), data10(""))
	f.Fuzz(func(t *testing.T, first, second, sections []byte) {
		var input []byte
		for _, method := range [][]byte{first, second} {
			channel := uint16(1)
			if id, _, _ := wire.SplitMethod(method); id == exact.KindQuery.ID() {
				channel = 0
			}
			input = wire.End(append(wire.Begin(input, wire.FrameMethod, channel), method...), len(input))
		}
		throughTunnel(t, append(input, tunnelPublish(sections)...))
	})
}

func TestAReceiptThatWithdrawsTheCreditGetsNoDelivery(t *testing.T) {
	backlog := append(exact.Append(nil, &exact.Receipt{Credit: 1}), tunnelPublish(data10("second"))...)
	for credit, want := range []bool{false, true} {
		output := throughTunnel(t, backlog, exact.Append(nil, &exact.Receipt{Written: 100, Credit: uint32(credit)}))
		if got := bytes.Contains(output, []byte("second")); got != want {
			t.Errorf("with a credit of %d, the next message is delivered: %v", credit, got)
		}
	}
}
