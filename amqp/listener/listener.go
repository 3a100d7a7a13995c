package listener

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/limits"
)

const (
	backoff   = 100 * time.Millisecond // before Accept tries again
	tellEvery = 30 * time.Second       // how often the log tells of trouble that lasts
)

// Options bound a Listener. Zero values stand for no limit and no log.
type Options struct {
	// Open is how many connections there are, and Max how many the process's limit of open files
	// leaves room for.
	Open, Max func() int
	Logger    *slog.Logger
}

// Listener is a net.Listener whose Accept goes on after errors, and closes connections for which
// there is no room.
type Listener struct {
	net.Listener
	o       Options
	closed  chan struct{}
	once    sync.Once
	failed  acceptError
	crowded acceptError
}

// New makes a Listener of l.
func New(l net.Listener, o Options) *Listener {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Logger = o.Logger.With("listener", l.Addr().String())
	return &Listener{Listener: l, o: o, closed: make(chan struct{})}
}

// Accept answers the next connection. Its one error is that the listener is closed.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil, err
		case err != nil:
			if !l.wait(err) {
				return nil, net.ErrClosed
			}
		case l.full():
			_ = nc.Close()
		default:
			return nc, nil
		}
	}
}

// wait lets some time pass after an error of Accept's: which of them last nobody can tell
// (accept(2) passes on errors of the network and of a firewall, too). It answers false if the
// listener is closed meanwhile.
func (l *Listener) wait(err error) bool {
	if before, tell := l.failed.tell(time.Now()); tell {
		l.o.Logger.Warn("cannot accept a connection; retrying", "error", err, "failures_before", before)
	}
	select {
	case <-time.After(backoff):
		return true
	case <-l.closed:
		return false
	}
}

// full says whether there is no room for the connection that has come.
func (l *Listener) full() bool {
	if l.o.Max == nil || l.o.Open == nil {
		return false
	}
	limit := l.o.Max()
	if l.o.Open() < limit {
		return false
	}
	if before, tell := l.crowded.tell(time.Now()); tell {
		log := l.o.Logger.With("connections_max", limit, "open_files_max", FilesMax(),
			"refused_before", before, "remedy", limits.Connections.Remedy)
		limits.Connections.Report(log, fmt.Sprintf("the port %s, with %d connections", l.Addr(), limit))
	}
	return true
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// acceptError decides when the log tells of what happens again and again.
type acceptError struct {
	told   time.Time
	unsaid int
}

// tell says whether it is time to tell, and how often it happened since the last time.
func (t *acceptError) tell(now time.Time) (before int, tell bool) {
	if !t.told.IsZero() && now.Sub(t.told) < tellEvery {
		t.unsaid++
		return 0, false
	}
	before = t.unsaid
	t.told = now
	t.unsaid = 0
	return before, true
}

// FilesMax is how many files and sockets the process may have open: its soft limit, which the Go
// runtime raises to the hard one at the start. 0 if the system does not tell.
func FilesMax() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return 0
	}
	return int(min(l.Cur, 1<<30)) // "unlimited" is more than a number of files can be
}

// Count counts an http.Server's connections.
type Count struct{ open atomic.Int64 }

// Note is the server's ConnState.
func (c *Count) Note(_ net.Conn, s http.ConnState) {
	switch s {
	case http.StateNew:
		c.open.Add(1)
	case http.StateClosed, http.StateHijacked:
		c.open.Add(-1)
	}
}

// Open is how many there are.
func (c *Count) Open() int { return int(c.open.Load()) }
