package endpoint

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session"
)

// toyReceiver implements a test protocol in which each byte is a frame. The client sends 'a' to log
// in and attach, 'q' to close, and anything else as a heartbeat. It receives 'S' at the start, 'H'
// as a heartbeat, 'e' for an event, and other notices verbatim; "Q" is the close.
type toyReceiver struct {
	c       *Conn
	flows   int
	full    bool
	left    atomic.Bool
	ended   bool
	silence time.Duration
	beat    time.Duration
}

func (r *toyReceiver) Start()                               { r.c.Outbox().Notify("S") }
func (r *toyReceiver) FrameSize([]byte) (octets, limit int) { return 1, 1 }
func (r *toyReceiver) MayHoldSecret([]byte) bool            { return false }
func (r *toyReceiver) Flush() error                         { return nil }
func (r *toyReceiver) FlowChanged()                         { r.flows++ }
func (r *toyReceiver) Full() bool                           { return r.full }
func (r *toyReceiver) Finished() bool                       { return r.ended }
func (r *toyReceiver) Leave()                               { r.left.Store(true) }

func (r *toyReceiver) Input(b []byte) int {
	for _, octet := range b {
		switch octet {
		case 'a':
			user, err := r.c.Login(sasl.Credentials{User: "guest", Password: "guest"})
			if err == nil {
				r.c.Heartbeats(r.silence, r.beat)
				_, err = r.c.Attach(session.Attach{User: user, Vhost: "/"}, Info{Title: "toy"})
			}
			if err != nil {
				r.ended = true
			}
		case 'q':
			r.c.Outbox().Notify("Q")
			r.ended = true
		}
	}
	return len(b)
}

type toySender struct {
	c       *Conn
	reports Reports
	closed  bool
}

func (s *toySender) Send(events []session.Event, notices []Notice) error {
	var b []byte
	for i := range events {
		b = append(b, 'e')
		s.reports.Add(&events[i], 0)
	}
	for _, n := range notices {
		b = append(b, n.Frame.(string)...)
		s.closed = s.closed || n.Frame == "Q"
	}
	_, err := s.c.Write(b)
	return err
}

func (s *toySender) Heartbeat() error {
	_, err := s.c.Write([]byte("H"))
	return err
}
func (s *toySender) Report(all bool) bool { return s.reports.Tell(all, s.c.Session()) }
func (s *toySender) Rest()                {}
func (s *toySender) Closed() bool         { return s.closed }

// silentSender sends nothing.
type silentSender struct{ toySender }

func (*silentSender) Send([]session.Event, []Notice) error { return nil }
func (*silentSender) Heartbeat() error                     { return nil }
func (*silentSender) Report(bool) bool                     { return false }

func TestARoundOfTheWriterAllocatesNothing(t *testing.T) {
	client, server := net.Pipe()
	defer client.Close()
	opts := &Options{}
	opts.EnsureDefaults()
	c := NewConn(server, time.Now(), opts, func(*Conn, *Options) Protocol { return Protocol{Sender: &silentSender{}} })
	c.out.writer = func() {}
	c.beat.Store(int64(time.Hour))
	confirm, events := []session.Event{{}}, make([]session.Event, 0, 1)
	n := testing.AllocsPerRun(100, func() {
		c.Events(confirm)
		events, _, _ = c.out.Take(events, nil)
		if err := c.turn(events, nil); err != nil {
			t.Fatal(err)
		}
		c.rest()
	})
	c.clock.timer.Stop()
	if n > 0 {
		t.Errorf("%v allocations a round", n)
	}
}

// toySession records how it was ended, and which deliveries were reported as written.
type toySession struct {
	Session
	mu      sync.Mutex
	detach  int
	written []uint64
}

func (s *toySession) Detach() { s.detach++ }

func (s *toySession) Group() uint64                   { return 0 }
func (s *toySession) Expect([]session.Event)          {}
func (s *toySession) Note(*entry.ReaderNote)          {}
func (s *toySession) Progress(uint16, string, uint64) {}

func (s *toySession) Written(_ uint16, tag uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.written = append(s.written, tag)
	return nil
}

func (s *toySession) reported() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.written)
}

// toy is a client of the test protocol, on an in-memory connection.
type toy struct {
	t       *testing.T
	nc      net.Conn
	conn    *Conn
	opts    *Options
	recv    *toyReceiver
	session *toySession
	served  chan struct{}

	mu  sync.Mutex
	got []byte
}

func connect(t *testing.T, change func(*toy)) *toy {
	client, server := net.Pipe()
	x := &toy{t: t, nc: client, session: &toySession{}, served: make(chan struct{}), recv: &toyReceiver{}}
	x.opts = &Options{
		Attach: func(context.Context, session.Attach, session.Endpoint) (Session, error) {
			return x.session, nil
		},
		Authenticate: func(user, _ string, _ net.Addr) (string, error) { return user, nil },
	}
	if change != nil {
		change(x)
	}
	x.opts.EnsureDefaults()
	x.conn = NewConn(server, time.Now(), x.opts, func(c *Conn, _ *Options) Protocol {
		x.recv.c = c
		quit := func(*session.Error) any { return "Q" }
		return Protocol{Name: "toy", Receiver: x.recv, Sender: &toySender{c: c}, Close: quit}
	})
	go func() {
		defer close(x.served)
		x.conn.Serve(func() {})
	}()
	go x.read()
	synctest.Wait()
	return x
}

func (x *toy) read() {
	b := make([]byte, 100)
	for {
		n, err := x.nc.Read(b)
		if err != nil {
			return
		}
		x.mu.Lock()
		x.got = append(x.got, b[:n]...)
		x.mu.Unlock()
	}
}

func (x *toy) send(octets string) {
	x.t.Helper()
	if _, err := x.nc.Write([]byte(octets)); err != nil {
		x.t.Fatal(err)
	}
	synctest.Wait()
}

// taken returns the bytes received since the last call.
func (x *toy) taken() string {
	synctest.Wait()
	x.mu.Lock()
	defer x.mu.Unlock()
	defer func() { x.got = nil }()
	return string(x.got)
}

func (x *toy) finish() {
	_ = x.nc.Close()
	<-x.served
}

func TestAClientThatDoesNotAttachInTimeIsDisconnected(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		began := time.Now()
		x := connect(t, nil)
		for range 9 {
			time.Sleep(time.Second)
			x.send(".")
		}
		<-x.served
		if d := time.Since(began); d != x.opts.HandshakeTimeout || !x.recv.left.Load() {
			t.Errorf("after %v; left: %v", d, x.recv.left.Load())
		}
	})
}

// Authentication must not count towards the handshake timeout: after a failover, thousands of
// clients queue for it.
func TestLoginTimeDoesNotCountTowardsTheHandshakeTimeout(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := connect(t, func(x *toy) {
			x.opts.Authenticate = func(user, _ string, _ net.Addr) (string, error) {
				time.Sleep(time.Minute)
				return user, nil
			}
		})
		x.send("a")
		time.Sleep(time.Minute)
		synctest.Wait()
		if x.conn.User() != "guest" || x.conn.Info().State != "running" {
			t.Errorf("after a minute of its judges' it is %+v", x.conn.Info())
		}
		x.finish()
	})
}

func TestBatchesWithoutOutputPostponeNoHeartbeat(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := connect(t, func(x *toy) { x.recv.beat = 8 * time.Second })
		x.send("a")
		for range 9 {
			time.Sleep(time.Second)
			x.conn.Outbox().Notify("")
		}
		if got := x.taken(); got != "SHH" {
			t.Errorf("the client has received %q", got)
		}
		x.finish()
	})
}

func TestSilenceCountsFromTheEndOfABlockOrFromTheLastAnswer(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		began := time.Now()
		x := connect(t, func(x *toy) { x.recv.silence = 5 * time.Second })
		x.send("a")
		x.conn.Status().Blocked.Store(true)
		time.Sleep(55 * time.Second)
		x.conn.Status().Blocked.Store(false)
		x.conn.flowChanged()
		time.Sleep(9 * time.Second)
		x.conn.Events([]session.Event{{Kind: core.EffectConfirmed}})
		<-x.served
		if d := time.Since(began); d != 74*time.Second {
			t.Errorf("the connection has ended after %v", d)
		}
	})
}

func TestATimeoutThatAStallHasDelayedIsExcusedOnce(t *testing.T) {
	c := &Conn{opts: &Options{}, readUntil: time.Now().Add(-time.Second)}
	if first, second := c.excusesSilence(), c.excusesSilence(); !first || second {
		t.Errorf("the timeouts are excused: %v and %v", first, second)
	}
}

func TestHeartbeatsAreSentAndExpectedAtSeparateIntervals(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := connect(t, func(x *toy) { x.recv.silence, x.recv.beat = 30*time.Second, 8*time.Second })
		x.send("a")
		time.Sleep(20*time.Second + 1)
		if got := x.taken(); got != "SHHHHH" {
			t.Errorf("in 20 seconds it was sent %q", got)
		}
		x.send(".")
		heard := time.Now()
		<-x.served
		if d := time.Since(heard); d != time.Minute || x.session.detach != 1 {
			t.Errorf("disconnected %v after its last sign of life; detached %d times", d, x.session.detach)
		}
	})
}

func TestTheReaderIsCalledAlsoWhileItReadsNothing(t *testing.T) {
	for _, full := range []bool{false, true} {
		replay.Test(t, func(t *testing.T) {
			x := connect(t, nil)
			x.send("a")
			x.recv.full = full
			x.send(".")
			sent := false
			go func() {
				_, _ = x.nc.Write([]byte("."))
				sent = true
			}()
			synctest.Wait()
			if sent == full {
				t.Errorf("full %v: it was read: %v", full, sent)
			}
			called := 0
			x.conn.Call(func() { called++ })
			x.opts.Flow.SetAll("low on disk")
			synctest.Wait()
			x.conn.Call(func() {
				called++
				x.recv.full = false
			})
			synctest.Wait()
			if called != 2 || x.recv.flows < 2 || !sent {
				t.Errorf("full %v: called %d times, the flow's %d; read on: %v", full, called, x.recv.flows, sent)
			}
			x.finish()
		})
	}
}

func TestAwaitEndsAtItsLimitOrWhenStopped(t *testing.T) {
	for name, stops := range map[string]bool{"in time": false, "stopped": true} {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				x := connect(t, nil)
				x.send("a")
				then := time.Duration(-1)
				began := time.Now()
				wait := func(ctx context.Context) { <-ctx.Done() }
				stop := x.conn.Await(5*time.Second, wait, func() { then = time.Since(began) })
				x.send("...")
				time.Sleep(time.Second)
				want := 5 * time.Second
				if stops {
					want = time.Second
					stop()
				}
				time.Sleep(10 * time.Second)
				synctest.Wait()
				if then != want {
					t.Errorf("it was over after %v, want %v", then, want)
				}
				x.finish()
			})
		})
	}
}

func TestTheCallbackOfAwaitRunsEvenAfterTheClientIsGone(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := connect(t, nil)
		x.send("a")
		called := false
		x.conn.Await(5*time.Second, func(ctx context.Context) { <-ctx.Done() }, func() { called = x.recv.left.Load() })
		x.finish()
		if !called {
			t.Error("it was not called, or before the client was given up")
		}
	})
}

func TestDeliveriesAreReportedAsWrittenOnATick(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := connect(t, nil)
		x.send("a")
		x.conn.Events([]session.Event{{Kind: core.EffectDelivered, Channel: 1, Tag: 1}})
		time.Sleep(reportAfter - 1)
		synctest.Wait()
		if x.session.reported() != 0 {
			t.Error("reported before a second")
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if x.session.reported() != 1 {
			t.Errorf("reported %d times", x.session.reported())
		}
		x.finish()
	})
}

// If a deadline of the writing goroutine stayed in the past, that goroutine would loop without
// sleeping. Simulated time would then stop, and this test would hang.
func TestNothingIsDueOnceAConnectionIsClosed(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := connect(t, func(x *toy) { x.recv.silence, x.recv.beat = time.Minute, time.Second })
		x.send("a")
		x.conn.Events([]session.Event{{Kind: core.EffectDelivered, Channel: 1, Tag: 1}})
		synctest.Wait()
		began := time.Now()
		x.conn.Close("node is being stopped")
		<-x.served
		if d := time.Since(began); d != x.opts.CloseTimeout || x.taken() != "SeQ" {
			t.Errorf("disconnected after %v", d)
		}
	})
}

func TestOnlyAnUncleanDisconnectIsLogged(t *testing.T) {
	const gone = `client disconnected without closing its connection" connection="pipe -> pipe" user=guest error=EOF`
	const missed = `the client missed two heartbeats" connection="pipe -> pipe" user=guest heartbeat=5s`
	for name, c := range map[string]struct {
		goes func(x *toy)
		want string // text expected in the only log line; "" for no line
	}{
		"silent": {func(x *toy) { x.send("a") }, missed},
		"broken": {func(x *toy) {
			x.send("a")
			_ = x.nc.Close()
		}, gone},
		"orderly": {func(x *toy) {
			x.send("aq")
			_ = x.nc.Close()
		}, ""},
		"never attached": {func(x *toy) {
			x.send(".")
			_ = x.nc.Close()
		}, ""},
		"sent away": {func(x *toy) {
			x.send("a")
			x.conn.Close("x")
			synctest.Wait()
			_ = x.nc.Close()
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				var log bytes.Buffer
				x := connect(t, func(x *toy) {
					x.opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
					x.recv.silence = 5 * time.Second
				})
				c.goes(x)
				<-x.served
				got := log.String()
				if strings.Count(got, "\n") != min(1, len(c.want)) || !strings.Contains(got, c.want) {
					t.Errorf("logged %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestARefusedAttachIsReportedToTheClient(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := connect(t, func(x *toy) {
			x.opts.Attach = func(ctx context.Context, _ session.Attach, _ session.Endpoint) (Session, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
		})
		began := time.Now()
		var refusal error
		x.conn.Call(func() {
			x.recv.ended = true
			_, refusal = x.conn.Attach(session.Attach{Vhost: "v"}, Info{})
		})
		<-x.served
		var e *session.Error
		took := time.Since(began)
		const text = "vhost v is unavailable: its Raft leader does not respond, or it is busy with a large deletion; retry or connect to another node"
		if !errors.As(refusal, &e) || e.Text != text || took != x.opts.HandshakeTimeout {
			t.Errorf("after %v: %v", time.Since(began), refusal)
		}
	})
}

// An idle connection has only its reading goroutine, but must still get events and heartbeats.
func TestAnIdleConnectionHasNoWriterAndIsServedAllTheSame(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		x := connect(t, func(x *toy) { x.recv.silence, x.recv.beat = time.Hour, time.Minute })
		x.send("a")
		event := []session.Event{{Kind: core.EffectReply}}
		for range 3 {
			x.conn.Events(event)
			synctest.Wait()
			if x.conn.out.resting.Load() {
				t.Error("the writer has gone at once")
			}
			time.Sleep(restAfter)
			synctest.Wait()
			if !x.conn.out.resting.Load() {
				t.Error("the writer of an idle connection waits")
			}
			time.Sleep(time.Minute)
		}
		if got := x.taken(); got != "SeHHeHHeHH" {
			t.Errorf("it was sent %q", got)
		}
		x.finish()
	})
}

func TestQueuedEventsAreWrittenOnlyAfterAWakeUp(t *testing.T) {
	for _, idle := range []time.Duration{0, 2 * restAfter} {
		replay.Test(t, func(t *testing.T) {
			x := connect(t, nil)
			defer x.finish()
			x.send("a")
			time.Sleep(idle)
			x.taken()
			x.conn.Queue([]session.Event{{Kind: core.EffectDelivered}})
			early := x.taken()
			x.conn.Wake()
			if late := x.taken(); early != "" || late == "" {
				t.Errorf("idle for %v: %q was written before the wake-up, and %q after it", idle, early, late)
			}
		})
	}
}

func TestLostConnectionsLeaveInPortionsUnlessTheirClientsReturn(t *testing.T) {
	const conns = 3 * crowd.Portion
	replay.Test(t, func(t *testing.T) {
		losses := crowd.New[string](func() (processors int) {
			time.Sleep(10 * time.Millisecond)
			return 1
		})
		var all []*toy
		for range conns {
			x := connect(t, func(*toy) {})
			x.send("a")
			x.conn.Call(func() { x.opts.Losses = losses }) // after the attach, which would use up the first portion
			if len(all)%2 == 0 {
				x.conn.Call(func() { x.conn.subscriber = x.opts.subscribers.add(clientKey{vhost: "/"}, x.conn) })
			}
			x.taken()
			all = append(all, x)
		}
		left := func() (n int) {
			synctest.Wait()
			for _, x := range all {
				if x.recv.left.Load() {
					n++
				}
			}
			return n
		}
		for _, x := range all {
			_ = x.nc.Close()
			synctest.Wait()
		}
		if n := left(); n != crowd.Portion {
			t.Errorf("%d connections have left at once", n)
		}
		if !all[conns-1].conn.Ending() {
			t.Error("a lost connection that waits still counts as connected")
		}
		all[conns-1].conn.Call(func() {})
		if n := left(); n != crowd.Portion+1 {
			t.Errorf("%d connections have left, want one more for the client that has returned", n)
		}
		for _, x := range all {
			x.finish()
		}
		time.Sleep(time.Second)
	})
}
