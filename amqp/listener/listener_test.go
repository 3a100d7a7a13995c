package listener

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// port is a fake listener whose Accept returns the connections and errors that the test supplies.
type port struct {
	come   chan any // a net.Conn or an error
	closed chan struct{}
}

func newPort() *port { return &port{come: make(chan any, 100), closed: make(chan struct{})} }

func (p *port) Accept() (net.Conn, error) {
	select {
	case x := <-p.come:
		if err, ok := x.(error); ok {
			return nil, &net.OpError{Op: "accept", Net: "tcp", Err: err}
		}
		return x.(net.Conn), nil
	case <-p.closed:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Err: net.ErrClosed}
	}
}

func (p *port) Close() error {
	close(p.closed)
	return nil
}
func (p *port) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7} }

func TestNoErrorButAClosedListenerEndsAccept(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		p := newPort()
		l := New(p, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		ours, theirs := net.Pipe()
		defer ours.Close()
		for _, e := range []error{
			syscall.ENOMEM, syscall.ENOBUFS, syscall.EPERM, syscall.ENETDOWN, syscall.EMFILE, errors.New("a firewall's"),
		} {
			p.come <- e
		}
		p.come <- theirs
		if nc, err := l.Accept(); nc != theirs || err != nil {
			t.Fatalf("%v, %v", nc, err)
		}
		if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), "cannot allocate memory") {
			t.Errorf("the log has not one line with the first error:\n%s", log.String())
		}
		p.come <- syscall.ENOMEM
		ended := make(chan error)
		go func() {
			_, err := l.Accept()
			ended <- err
		}()
		synctest.Wait() // Accept is now backing off
		began := time.Now()
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, net.ErrClosed) || time.Since(began) > 0 {
			t.Errorf("after Close: %v in %v", err, time.Since(began))
		}
	})
}

func TestAConnectionForWhichThereIsNoRoomIsClosedAndTheLogNamesTheLimit(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		p, open := newPort(), 2
		l := New(p, Options{
			Open:   func() int { return open },
			Max:    func() int { return 2 },
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		accepted := make(chan net.Conn)
		go func() {
			nc, _ := l.Accept()
			accepted <- nc
		}()
		for range 3 {
			ours, theirs := net.Pipe()
			p.come <- theirs
			if _, err := ours.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("one too many hears %v, want its end", err)
			}
		}
		if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), "LimitNOFILE") ||
			!strings.Contains(log.String(), "connections_max=2") {
			t.Errorf("the log has not one line with limit and remedy:\n%s", log.String())
		}
		open = 1
		_, theirs := net.Pipe()
		p.come <- theirs
		if got := <-accepted; got != theirs {
			t.Errorf("with room again %v was accepted", got)
		}
	})
}

func TestTheRuntimeHasRaisedTheSoftLimitOfOpenFiles(t *testing.T) {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		t.Fatal(err)
	}
	if got := uint64(FilesMax()); got != min(l.Cur, 1<<30) || l.Cur+1 < l.Max {
		t.Errorf("%d files, soft limit %d, hard limit %d", got, l.Cur, l.Max)
	}
}

func TestAServersConnectionsAreCounted(t *testing.T) {
	var c Count
	for _, last := range []http.ConnState{http.StateIdle, http.StateClosed, http.StateHijacked} {
		nc, _ := net.Pipe()
		for _, s := range []http.ConnState{http.StateNew, http.StateActive, last} {
			c.Note(nc, s)
		}
	}
	if c.Open() != 1 {
		t.Errorf("%d are open, want 1", c.Open())
	}
}
