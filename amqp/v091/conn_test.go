package v091

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/amqp/v091/wire/wiretest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session"
)

// peer is a client of a Conn, on an in-memory connection. It reads continuously until it is
// stopped.
type peer struct {
	t       *testing.T
	nc      net.Conn
	conn    *endpoint.Conn
	opts    *endpoint.Options
	recv    *receiver
	session *fakeSession
	served  chan struct{}

	mu     sync.Mutex
	frames []string
	at     []time.Time
	gone   bool // the server closed the connection
	goneAt time.Time
}

func connect(t *testing.T, change func(*endpoint.Options)) *peer {
	client, server := net.Pipe()
	p := &peer{t: t, nc: client, session: &fakeSession{}, served: make(chan struct{})}
	p.opts = &endpoint.Options{
		Attach: func(context.Context, session.Attach, session.Endpoint) (endpoint.Session, error) {
			return p.session, nil
		},
		Authenticate: func(user, _ string, _ net.Addr) (string, error) { return user, nil },
	}
	if change != nil {
		change(p.opts)
	}
	p.opts.EnsureDefaults()
	p.conn = endpoint.NewConn(server, time.Now(), p.opts, func(c *endpoint.Conn, opts *endpoint.Options) endpoint.Protocol {
		x := New(c, opts)
		p.recv = x.Receiver.(*receiver)
		return x
	})
	go func() {
		defer close(p.served)
		p.conn.Serve(func() {})
	}()
	go p.read()
	synctest.Wait()
	return p
}

func (p *peer) read() {
	var buf []byte
	chunk := make([]byte, 4096)
	for {
		n, err := p.nc.Read(chunk)
		buf = append(buf, chunk[:n]...)
		p.mu.Lock()
		for {
			var f wire.Frame
			w, _ := wire.Parse(buf, 1<<30, &f)
			if w == 0 {
				break
			}
			p.frames = append(p.frames, wiretest.Frame(&f))
			p.at = append(p.at, time.Now())
			buf = buf[w:]
		}
		if err != nil {
			p.gone, p.goneAt = true, time.Now()
		}
		p.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (p *peer) send(frames ...[]byte) {
	p.t.Helper()
	for _, f := range frames {
		if _, err := p.nc.Write(f); err != nil {
			p.t.Fatal(err)
		}
	}
	synctest.Wait()
}

func (p *peer) open(heartbeat uint16) {
	p.t.Helper()
	p.send(startOk("guest", "guest"), tuneOk(0, 0, heartbeat), connectionOpen("/"), frame(1, &wire.ChannelOpen{}))
	p.conn.Events([]session.Event{reply(1, entry.KindChannelOpen)})
	synctest.Wait()
	p.taken()
	p.session.forget()
}

// taken returns the frames that came since the last time.
func (p *peer) taken() []string {
	synctest.Wait() // lets the peer's reading goroutine catch up
	p.mu.Lock()
	defer p.mu.Unlock()
	defer func() { p.frames, p.at = nil, nil }()
	return p.frames
}

func (p *peer) closed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gone
}

// finish ends the connection from the client's side and waits for the server's.
func (p *peer) finish() {
	_ = p.nc.Close()
	<-p.served
}

func within(t *testing.T, what string, got, minimum, limit time.Duration) {
	t.Helper()
	if got < minimum || got > limit {
		t.Errorf("%s after %v, want %v to %v", what, got, minimum, limit)
	}
}

func TestHandshakeThatStallsIsClosedAfterItsTimeout(t *testing.T) {
	for name, sent := range map[string][][]byte{
		"nothing sent":     nil,
		"only logged in":   {startOk("guest", "guest")},
		"only tuned":       {startOk("guest", "guest"), tuneOk(0, 0, 1)},
		"half of start-ok": {startOk("guest", "guest")[:20]},
	} {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				start := time.Now()
				p := connect(t, nil)
				p.send(sent...)
				<-p.served
				within(t, "closed", time.Since(start), 9900*time.Millisecond, 10100*time.Millisecond)
			})
		})
	}
}

func TestHandshakeByOctetsIsClosedAfterItsTimeout(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		start := time.Now()
		p := connect(t, nil)
		for _, b := range startOk("guest", "guest") {
			if _, err := p.nc.Write([]byte{b}); err != nil {
				break
			}
			time.Sleep(2 * time.Second)
		}
		<-p.served
		within(t, "closed", time.Since(start), 10*time.Second, 12*time.Second)
	})
}

func TestHeartbeatsAreSentAtHalfTheIntervalWhenIdle(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(10)
		for range 6 {
			time.Sleep(5 * time.Second)
			p.send(raw(8, 0, nil))
		}
		if got := p.taken(); len(got) != 6 || got[0] != "0 heartbeat" {
			t.Errorf("in 30 s at an interval of 10 s: %q", got)
		}
		p.finish()
	})
}

func TestHeartbeatsAreNotSentWhileThereIsTraffic(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(10)
		for range 10 {
			time.Sleep(4 * time.Second)
			p.conn.Events([]session.Event{confirmed(1, 1)})
			p.send(raw(8, 0, nil))
		}
		for _, f := range p.taken() {
			if f == "0 heartbeat" {
				t.Fatal("a heartbeat between confirms 4 s apart")
			}
		}
		p.finish()
	})
}

func TestSilentClientIsDisconnectedAfterTwoIntervals(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(1)
		start := time.Now()
		<-p.served
		within(t, "disconnected", time.Since(start), 2*time.Second, 3*time.Second)
		if p.session.ended != "detach" {
			t.Errorf("the session: %q", p.session.ended)
		}
	})
}

func TestAnyOctetIsASignOfLife(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(1)
		p.send(frame(1, &wire.BasicPublish{}), header(1, 100))
		for _, b := range bodyOf(1, strings.Repeat("x", 100)) {
			time.Sleep(1500 * time.Millisecond)
			p.send([]byte{b})
		}
		if got := p.session.told(); len(got) != 1 || p.closed() {
			t.Errorf("after a publish of one octet each 1.5 s: commands %q, closed %t", got, p.closed())
		}
		p.finish()
	})
}

func TestHeartbeatOfZeroIsOff(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(0)
		time.Sleep(24 * time.Hour)
		if got := p.taken(); len(got) > 0 || p.closed() {
			t.Errorf("after a day: %q, closed %t", got, p.closed())
		}
		p.finish()
	})
}

func TestHeartbeatIsUnsigned(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(65535)
		time.Sleep(32767 * time.Second)
		want(t, "before half the interval", p.taken())
		time.Sleep(2 * time.Second)
		want(t, "after half the interval", p.taken(), "0 heartbeat")
		time.Sleep(2*65535*time.Second - 40000*time.Second)
		if p.closed() {
			t.Error("disconnected before two intervals")
		}
		p.finish()
	})
}

func TestRefusedLoginIsAnsweredAfterADelay(t *testing.T) {
	for _, malformed := range []bool{false, true} {
		replay.Test(t, func(t *testing.T) {
			p := connect(t, func(o *endpoint.Options) {
				o.Authenticate = func(string, string, net.Addr) (string, error) { return "", errors.New("wrong") }
			})
			p.taken()
			login := startOk("guest", "wrong")
			if malformed {
				login = frame(0, &wire.ConnectionStartOk{
					ClientProperties: clientProperties(true),
					Mechanism:        "PLAIN",
					Response:         []byte("x"),
				})
			}
			p.send(login)
			want(t, "at once", p.taken())
			time.Sleep(p.opts.LoginDelay)
			synctest.Wait()
			want(t, "after the delay", p.taken(), strings.Replace(refusedLogin, "%s", "PLAIN", 1))
			p.finish()
		})
	}
}

func TestClientThatDoesNotAnswerConnectionCloseIsDisconnected(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(0)
		start := time.Now()
		p.send(frame(9, &wire.QueueDeclare{}))
		if got := p.taken(); len(got) != 1 || !strings.Contains(got[0], "ReplyCode=504") {
			t.Errorf("%q", got)
		}
		<-p.served
		within(t, "disconnected", time.Since(start), 3*time.Second, 3*time.Second)
	})
}

func TestClientThatDoesNotAnswerTheStateMachinesRefusalIsDisconnected(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(0)
		start := time.Now()
		e := refused404(1)
		e.Code = core.CodeNotAllowed
		p.conn.Events([]session.Event{e})
		<-p.served
		within(t, "disconnected", time.Since(start), 3*time.Second, 3*time.Second)
	})
}

func TestClientThatTakesNoReturnsCannotPublishOn(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(0)
		_ = p.nc.SetReadDeadline(time.Now()) // the client stops reading
		synctest.Wait()
		for range 3 {
			p.conn.Events([]session.Event{returned(1, strings.Repeat("x", 8<<20+1))})
			time.Sleep(time.Millisecond)
		}
		sent := make(chan struct{})
		go func() {
			_, _ = p.nc.Write(publish(1, "", "q", "first"))
			_, _ = p.nc.Write(publish(1, "", "q", "second"))
			close(sent)
		}()
		time.Sleep(time.Minute)
		select {
		case <-sent:
			t.Error("it could publish on")
		default:
		}
		_ = p.nc.SetReadDeadline(time.Time{})
		go p.read()
		<-sent
		p.finish()
	})
}

func TestClientStillWritingCanReadWhyItIsClosed(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(0)
		p.send([]byte{3, 0, 1, 0xff, 0xff, 0xff, 0xff}) // the header of an oversized frame, whose payload follows
		rest := make([]byte, 1<<20)
		if n, err := p.nc.Write(rest); err != nil && !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("after %d octets: %v", n, err)
		}
		if got := p.taken(); len(got) != 1 || !strings.Contains(got[0], "ReplyCode=501") {
			t.Errorf("%q", got)
		}
		p.finish()
	})
}

func TestOrderlyCloseEndsTheSession(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(0)
		p.send(frame(0, &wire.ConnectionClose{ReplyCode: 200}))
		<-p.served
		want(t, "frames", p.taken(), "0 ConnectionCloseOk")
		if p.session.ended != "end" {
			t.Errorf("the session: %q", p.session.ended)
		}
	})
}

func TestLostConnectionDetachesTheSession(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(0)
		p.finish()
		if p.session.ended != "detach" {
			t.Errorf("the session: %q", p.session.ended)
		}
	})
}

func TestBrokerClosesWithItsReason(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(0)
		p.conn.Closed(&session.Error{Code: core.CodeConnectionForced, Text: "no leader"})
		p.conn.Close("a second reason")
		synctest.Wait()
		want(t, "frames", p.taken(), `0 ConnectionClose ReplyCode=320 ReplyText="CONNECTION_FORCED - no leader"`)
		if p.conn.Info().State != "closing" {
			t.Errorf("state %s", p.conn.Info().State)
		}
		p.send(publish(1, "", "q", "discarded"), frame(0, &wire.ConnectionCloseOk{}))
		<-p.served
		want(t, "commands", p.session.told())
	})
}

func TestClientThatHasNotOpenedIsDisconnectedWithoutACloseFrame(t *testing.T) {
	for name, frames := range map[string][][]byte{
		"before the login": nil,
		"after the login":  {startOk("guest", "guest"), tuneOk(0, 0, 0)},
	} {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				p := connect(t, nil)
				p.send(frames...)
				p.taken()
				p.conn.Close("no leader")
				<-p.served
				synctest.Wait()
				want(t, "frames", p.taken())
				if !p.closed() {
					t.Error("the socket is open")
				}
			})
		})
	}
}

// three is a fake stream with three messages.
type three struct{ next uint64 }

func (s *three) Next(int) (list []message.Numbered, err error) {
	for ; s.next < 3; s.next++ {
		list = append(list, message.Numbered{Offset: s.next, Record: record("", "s", "x")})
	}
	return list, nil
}
func (s *three) Await(func()) bool { return true }
func (s *three) Close() error      { return nil }

func TestAnImmediateCloseReportsTheProgressOfStreamConsumers(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		p := connect(t, nil)
		p.open(0)
		p.session.stream = &three{}
		p.conn.Events([]session.Event{{Kind: core.EffectReading, Channel: 1, Name: "a", Count: 10}})
		time.Sleep(100 * time.Millisecond) // a reader begins after a pause
		p.taken()
		p.send(frame(1, &wire.BasicAck{Multiple: true}), frame(0, &wire.ConnectionClose{ReplyCode: 200}))
		if told := p.session.told(); !slices.Contains(told, "Progress 1 a 3") {
			t.Errorf("ahead of its end the session was told %q", told)
		}
		p.finish()
	})
}
