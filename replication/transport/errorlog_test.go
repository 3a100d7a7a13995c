package transport

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestAFailureIsLoggedWhenItChangesAndThenPeriodicallyWithACount(t *testing.T) {
	var x errorLog
	start := time.Unix(1000, 0)
	refused := errors.New("refused")
	reset := &net.OpError{Op: "read", Source: &net.TCPAddr{Port: 4711}, Err: errors.New("reset")}
	for _, c := range []struct {
		at         time.Duration
		err        error
		say        bool
		suppressed int
	}{
		{0, refused, true, 0},
		{time.Second, refused, false, 0},
		{2 * time.Second, fmt.Errorf("no welcome: %w", reset), true, 1}, // another cause
		{3 * time.Second, refused, false, 0},
		// The same error from another local port counts as the same cause.
		{4 * time.Second, &net.OpError{Op: "read", Source: &net.TCPAddr{Port: 4712}, Err: errors.New("reset")}, false, 0},
		{tellEvery - 1, refused, false, 0},
		{tellEvery, refused, true, 3},
		{tellEvery + 1, refused, false, 0},
	} {
		if suppressed, say := x.tell(c.err, start.Add(c.at)); say != c.say || suppressed != c.suppressed {
			t.Errorf("at %v of %v: told %v after %d, not %v after %d", c.at, c.err, say, suppressed, c.say, c.suppressed)
		}
	}
	x.over(start.Add(tellEvery + soundAfter - 1))
	if _, say := x.tell(refused, start.Add(tellEvery+soundAfter-1)); say {
		t.Error("what was told of the other connection a moment ago is told again")
	}
	x.over(start.Add(tellEvery + soundAfter))
	if suppressed, say := x.tell(refused, start.Add(tellEvery+soundAfter)); !say || suppressed != 0 {
		t.Error("what fails after all was well is not news")
	}
}

func TestDialErrorsOfAStartingPeerAreNotLogged(t *testing.T) {
	start := time.Unix(1000, 0)
	refused := &net.OpError{Op: "dial", Err: errors.New("refused")}
	for _, c := range []struct {
		at  time.Duration
		err error
		say bool
	}{
		{0, refused, false},
		{upWithin - 1, refused, false},
		{upWithin - 1, errors.New("another cluster"), true}, // a refusal shows that the peer is running
		{upWithin, refused, true},
	} {
		x := errorLog{begun: start}
		if _, say := x.tell(c.err, start.Add(c.at)); say != c.say {
			t.Errorf("after %v of %v: told %v", c.at, c.err, say)
		}
	}
}

func TestAReconnectIsLoggedOnceAfterALoggedFailure(t *testing.T) {
	var x errorLog
	if x.connected() {
		t.Error("a first connection is told of")
	}
	x.tell(errors.New("refused"), time.Unix(1000, 0))
	if !x.connected() || x.connected() {
		t.Error("the connection after a trouble is not told of, or twice")
	}
}

func TestTheReturnOfAPeerIsLogged(t *testing.T) {
	a, b := pair(t, nil)
	a.send(t, Frame{Kind: Batch})
	address := b.Addr().String()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the loss is told", func() bool { return strings.Contains(a.logged(), "no connection to a peer") })
	c := newEnd(2)
	c.opts.Listen = address
	c.start(t)
	eventually(t, "the return is told", func() bool { return strings.Contains(a.logged(), "reconnected to a peer") })
}

func TestOnlyAFewDistinctCausesAreLogged(t *testing.T) {
	var x errorLog
	told := 0
	for i := range 1000 {
		if _, say := x.tell(fmt.Errorf("failure %d", i), time.Unix(0, int64(i))); say {
			told++
		}
	}
	if told != causesMax || len(x.told) != causesMax {
		t.Errorf("%d of 1000 causes are told, %d remembered", told, len(x.told))
	}
}

func TestAPeerThatHangsUpAtEachAttemptIsLoggedOnce(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	var attempts atomic.Int64
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			attempts.Add(1)
			_ = conn.(*net.TCPConn).SetLinger(0) // close with a reset, whose error text includes the dialler's changing port
			_ = conn.Close()
		}
	}()
	a := newEnd(1)
	a.start(t)
	a.SetPeer(2, l.Addr().String())
	eventually(t, "some attempts", func() bool { return attempts.Load() > 8 })
	// The error varies, because the reset arrives while the hello is written or while the reply is
	// awaited.
	if n := strings.Count(a.logged(), "no connection to a peer"); n == 0 || n > causesMax {
		t.Errorf("told %d times of %d attempts:\n%s", n, attempts.Load(), a.logged())
	}
}

func TestTheListenerLogsARefusedPeerOnce(t *testing.T) {
	var knocks atomic.Int64
	_, b := pair(t, func(_, b *end) {
		b.opts.Admit = func(Hello) error {
			knocks.Add(1)
			return errors.New("node 1 is a stranger")
		}
	})
	eventually(t, "some attempts", func() bool { return knocks.Load() > 6 })
	if n := strings.Count(b.logged(), "peer connection closed"); n != 1 {
		t.Errorf("told %d times of %d attempts:\n%s", n, knocks.Load(), b.logged())
	}
}

func TestARefusalOfAnotherClusterIsAWarningOnlyIfItLasts(t *testing.T) {
	var x errorLog
	refusal := fmt.Errorf("%w: refused: %s", errPeerRefuses, otherCluster)
	now := time.Now()
	got := []slog.Level{
		x.level(ErrRefused, now), x.level(refusal, now), x.level(refusal, now.Add(tellEvery)), x.level(refusal, now.Add(time.Hour)),
	}
	if want := []slog.Level{slog.LevelWarn, slog.LevelInfo, slog.LevelWarn, slog.LevelInfo}; !slices.Equal(got, want) {
		t.Errorf("the levels are %v, want %v", got, want)
	}
}

func TestErrorLogsOfIncomingPeersAreBounded(t *testing.T) {
	a := newEnd(1)
	a.start(t)
	for id := range uint64(10 * errorLogsMax) {
		a.incomingErrors(id + 1)
	}
	if n := len(a.errorLogs); n > errorLogsMax+1 {
		t.Errorf("%d peers are remembered", n)
	}
}
