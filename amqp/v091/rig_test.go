package v091

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/amqp/v091/wire/wiretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// fakeSession records its calls.
type fakeSession struct {
	mu      sync.Mutex
	log     []string
	content map[uint64][]byte // records by message number, for events without one
	parts   [][]byte
	grant   session.Grant
	stream  session.Reader
	ended   string
	quiet   bool
	flushes bool     // record calls of Flush too
	tagged  bool     // the user is an impersonator
	later   int      // calls of FlushLater
	closed  []uint16 // channels whose close is to be answered
}

func (f *fakeSession) say(format string, args ...any) {
	if f.quiet {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.log = append(f.log, fmt.Sprintf(format, args...))
}

// told returns the calls that the fake session has recorded since its list was last cleared.
func (f *fakeSession) told() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.log)
}

func (f *fakeSession) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.log = nil
}

func (f *fakeSession) Do(cmd entry.Addressed) {
	f.say("%s", wiretest.Show(cmd))
	if x, ok := cmd.(*entry.ChannelClose); ok && x.Reply {
		f.closed = append(f.closed, x.Channel)
	}
}
func (f *fakeSession) Presettled() {}

func (f *fakeSession) Publish(channel uint16, mandatory, inPieces bool, rec *message.Record) {
	if f.quiet {
		return
	}
	f.say("Publish %d mandatory=%t inPieces=%t %q %q %q %s of %d",
		channel, mandatory, inPieces, rec.Exchange, rec.RoutingKey, rec.Properties, wiretest.Octets(rec.Body), rec.BodySize)
}
func (f *fakeSession) Fragment(channel uint16, piece []byte) {
	f.say("Fragment %d %s", channel, wiretest.Octets(piece))
}
func (f *fakeSession) FragmentOf(channel uint16, pieces [][]byte) {
	f.Fragment(channel, slices.Concat(pieces...))
}
func (f *fakeSession) Settle(channel uint16, o entry.Outcome, multiple bool, first, last uint64) {
	if f.quiet {
		return
	}
	f.say("Settle %d outcome=%d multiple=%t %d..%d", channel, o, multiple, first, last)
}
func (f *fakeSession) Impersonates() bool { return f.tagged }

// Only AMQP 1.0 calls the following methods.
func (f *fakeSession) Forbids(*message.Record) string                           { return "" }
func (f *fakeSession) PublishKnown(uint16, bool, *message.Record, []byte, bool) {}
func (f *fakeSession) Attachment() entry.Ref                                    { return entry.Ref{} }

func (f *fakeSession) Flush() error {
	if f.flushes {
		f.say("Flush")
	}
	return nil
}

func (f *fakeSession) FlushLater() error {
	f.later++
	return nil
}
func (*fakeSession) Note(*entry.ReaderNote) {}

func (f *fakeSession) Progress(channel uint16, consumer string, offset uint64) {
	if f.ended == "" { // a session that has ended ignores the call
		f.say("Progress %d %s %d", channel, consumer, offset)
	}
}

func (f *fakeSession) Written(channel uint16, tag uint64) error {
	f.say("Written %d %d", channel, tag)
	return nil
}
func (f *fakeSession) Content(e *session.Event) ([]byte, [][]byte, error) {
	if e.Record != nil {
		return e.Record, f.parts, nil
	}
	if r := f.content[e.Number]; r != nil {
		return r, f.parts, nil
	}
	return nil, nil, errors.New("no such record")
}
func (f *fakeSession) Read(*session.Event) session.Reader { return f.stream }
func (f *fakeSession) Grant() session.Grant               { return f.grant }
func (f *fakeSession) Answered() {
	if f.grant.Named {
		f.say("Answered")
	}
}

func (f *fakeSession) Close() error {
	f.End()
	return nil
}

func (f *fakeSession) Group() uint64          { return 0 }
func (f *fakeSession) Expect([]session.Event) {}
func (f *fakeSession) AwaitApplied() bool     { return true }
func (f *fakeSession) End()                   { f.leave("end") }
func (f *fakeSession) Detach()                { f.leave("detach") }

func (f *fakeSession) leave(how string) {
	if f.ended == "" {
		f.ended = how
	}
}

// rig is a receiver and a sender without a Conn. Tests feed it the client's frames and the state
// machine's events.
type rig struct {
	t       testing.TB
	opts    endpoint.Options
	recv    *receiver
	send    *sender
	out     *endpoint.Outbox
	session *fakeSession
	wrote   bytes.Buffer

	loginErr, attachErr error
	cert                string // the user that the client's certificate names
	heartbeat           time.Duration
	asked               session.Attach
	announced           []string
	waits               []func() // the continuations of all declares that have waited
	stopped             []int    // the waits that were stopped, numbered from 1
	calls               []func() // functions to run after the sender's next batch
}

func newRig(t testing.TB) *rig {
	g := &rig{t: t, session: &fakeSession{}}
	g.opts.EnsureDefaults()
	sh := newShared(&endpoint.Status{})
	g.out = endpoint.NewOutbox()
	g.recv = newReceiver(&g.opts, g.opts.Logger, g, g.out, sh)
	g.recv.readers = &endpoint.Readers{} // never nil in a real connection
	names := 0
	g.recv.random = func() string {
		names++
		return fmt.Sprint("name", names)
	}
	g.send = newSender(&g.opts, g.opts.Logger, sh, func() endpoint.Session { return g.session }, g.told, &g.wrote)
	return g
}

// opened returns a rig whose connection is open, with the channels open, confirmed by the state
// machine.
func opened(t testing.TB, channels ...uint16) *rig {
	g := newRig(t)
	g.recv.Start()
	g.in(startOk("guest", "guest"), tuneOk(2047, 131072, 0), connectionOpen("/"))
	if g.recv.phase != running {
		t.Fatalf("the connection is %s", g.recv.phase)
	}
	for _, c := range channels {
		g.in(frame(c, &wire.ChannelOpen{}))
		g.tell(reply(c, entry.KindChannelOpen))
	}
	g.session.forget()
	return g
}

// told records a status message that the broker would publish to a queue.
func (g *rig) told(queue string, properties, body []byte) {
	g.announced = append(g.announced, fmt.Sprintf("%s %q %s", queue, properties, body))
}

func (g *rig) Certified() bool { return g.cert != "" }

func (g *rig) LoginByTicket(_, _ string) (string, error) { return "", nil }

func (g *rig) Look() endpoint.Look { return g.opts.Look }

func (g *rig) CallAPI(endpoint.APIRequest, func(endpoint.APIResponse)) (stop func()) {
	return func() {}
}

func (g *rig) Refresh(string) error { return nil }

func (g *rig) Login(with sasl.Credentials) (string, error) {
	switch {
	case with.External:
		return g.cert, g.loginErr
	case with.User == "":
		return "", errors.New("malformed login")
	}
	return with.User, g.loginErr
}

func (g *rig) Attach(a session.Attach, _ endpoint.Info) (endpoint.Session, error) {
	g.asked = a
	if g.attachErr != nil {
		return nil, g.attachErr
	}
	return g.session, nil
}

func (g *rig) Call(f func()) { g.calls = append(g.calls, f) }

func (g *rig) Await(_ time.Duration, _ func(context.Context), then func()) (stop func()) {
	g.waits = append(g.waits, then)
	n := len(g.waits)
	return func() { g.stopped = append(g.stopped, n) }
}

// resume continues a declare that waits for another connection's exclusive queue, and returns the
// resulting frames.
func (g *rig) resume(wait func()) []string {
	g.t.Helper()
	wait()
	if err := g.recv.Flush(); err != nil {
		g.t.Fatal(err)
	}
	return g.frames()
}

func (g *rig) Heartbeats(silence, _ time.Duration) { g.heartbeat = silence }

// in feeds frames, and returns the immediate replies. It also simulates the state machine's reply
// for each channel that the endpoint closes with an error.
func (g *rig) in(frames ...[]byte) []string {
	g.t.Helper()
	g.feed(frames...)
	for _, c := range g.session.closed {
		if list := g.send.shared.closes.expected[c]; len(list) > 0 && list[0] != nil {
			g.out.Push([]session.Event{reply(c, entry.KindChannelClose)})
		}
	}
	return g.frames()
}

// feed passes frames to the receiver, without simulating any reply of the state machine.
func (g *rig) feed(frames ...[]byte) {
	g.t.Helper()
	g.session.closed = nil
	b := slices.Concat(frames...)
	if n := g.recv.Input(b); n != len(b) {
		g.t.Fatalf("%d of %d octets were taken", n, len(b))
	}
	if err := g.recv.Flush(); err != nil {
		g.t.Fatal(err)
	}
}

// tell passes the state machine's events to the sender, and returns the resulting frames.
func (g *rig) tell(events ...session.Event) []string {
	g.t.Helper()
	g.out.Push(events)
	return g.frames()
}

func (g *rig) frames() []string {
	g.t.Helper()
	events, notices, _ := g.out.Take(nil, nil)
	if err := g.send.Send(events, notices); err != nil {
		g.t.Fatal(err)
	}
	g.send.Report(false)
	for _, f := range g.calls {
		f()
	}
	g.calls = nil
	defer g.wrote.Reset()
	return wiretest.Frames(g.wrote.Bytes())
}

// commands returns the session's calls since the last time.
func (g *rig) commands() []string {
	defer g.session.forget()
	return g.session.told()
}

func want(t testing.TB, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s:\n got %s\nwant %s", what, strings.Join(got, "\n     "), strings.Join(want, "\n     "))
	}
}

func frame(channel uint16, m wire.Method) []byte { return wire.AppendMethod(nil, channel, m) }

func raw(typ uint8, channel uint16, payload []byte) []byte {
	return wire.End(append(wire.Begin(nil, typ, channel), payload...), 0)
}

func startOk(user, password string) []byte {
	return frame(0, &wire.ConnectionStartOk{
		ClientProperties: clientProperties(true), Mechanism: "PLAIN", Response: []byte("\x00" + user + "\x00" + password), Locale: "en_US",
	})
}

func clientProperties(capable bool) []byte {
	return message.AppendTable(nil, message.Table{
		{Key: "product", Value: "tests"},
		{Key: "connection_name", Value: "title"},
		{Key: "capabilities", Value: message.Table{
			{Key: "authentication_failure_close", Value: capable},
			{Key: "consumer_cancel_notify", Value: capable},
		}},
	})
}

func tuneOk(channelMax uint16, frameMax uint32, heartbeat uint16) []byte {
	return frame(0, &wire.ConnectionTuneOk{ChannelMax: channelMax, FrameMax: frameMax, Heartbeat: heartbeat})
}

func connectionOpen(vhost string) []byte { return frame(0, &wire.ConnectionOpen{VirtualHost: vhost}) }

// publish returns the frames of one message.
func publish(channel uint16, exchange, key, body string) []byte {
	b := frame(channel, &wire.BasicPublish{Exchange: []byte(exchange), RoutingKey: []byte(key)})
	b = append(b, header(channel, uint64(len(body)))...)
	if body != "" {
		b = wire.AppendBody(b, channel, []byte(body))
	}
	return b
}

func header(channel uint16, size uint64) []byte {
	return wire.AppendHeader(nil, channel, classBasic, size, []byte{0, 0})
}

func bodyOf(channel uint16, s string) []byte { return wire.AppendBody(nil, channel, []byte(s)) }

func (*rig) Secure() bool { return false }

func (*rig) Name() string { return "app:1 -> node:5672" }
