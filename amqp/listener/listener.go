package listener

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/limits"
)

const (
	backoff     = 100 * time.Millisecond // delay before Accept retries after an error
	logInterval = 30 * time.Second       // minimum interval between log lines about a persistent problem
)

// Options bound a Listener. Zero values stand for no limit and no log.
type Options struct {
	// Open returns the current number of connections, and Max the number that the process's open-file
	// limit allows.
	Open, Max func() int
	// Displace may close another connection at the limit, and then returns true. Otherwise, or if it is
	// nil, the new connection is closed.
	Displace func(newcomer net.Addr) bool
	Logger   *slog.Logger
}

// Listener is a net.Listener whose Accept retries after errors, and closes connections above the
// limit.
type Listener struct {
	net.Listener
	o       Options
	closed  chan struct{}
	once    sync.Once
	failed  logThrottle
	crowded logThrottle
}

// New makes a Listener of l.
func New(l net.Listener, o Options) *Listener {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Logger = o.Logger.With("listener", l.Addr().String())
	return &Listener{Listener: l, o: o, closed: make(chan struct{})}
}

// Accept returns the next connection. It fails only if the listener is closed.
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
		case l.full() && (l.o.Displace == nil || !l.o.Displace(nc.RemoteAddr())):
			_ = nc.Close()
		default:
			return nc, nil
		}
	}
}

// wait logs an accept error and backs off. Any error may be temporary, because accept(2) also
// passes on network and firewall errors. It returns false if the listener is closed meanwhile.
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

// full reports whether the connection limit is reached, and logs that.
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

// logThrottle limits how often a recurring problem is logged.
type logThrottle struct {
	told       time.Time
	suppressed int
}

// tell reports whether to log this occurrence, and how many were suppressed since the last logged
// one.
func (t *logThrottle) tell(now time.Time) (before int, tell bool) {
	if !t.told.IsZero() && now.Sub(t.told) < logInterval {
		t.suppressed++
		return 0, false
	}
	before = t.suppressed
	t.told = now
	t.suppressed = 0
	return before, true
}

// FilesMax returns how many files and sockets the process may have open: its soft limit, which the
// Go runtime raises to the hard one at the start. 0 if the system does not tell.
func FilesMax() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return 0
	}
	return int(min(l.Cur, 1<<30)) // caps RLIM_INFINITY to a value that fits an int
}

// Count counts an http.Server's connections, and shares its limit among the clients' addresses.
type Count struct {
	once sync.Once

	// These are pointers, so that Count stays comparable.
	room   *fair.Room
	places *sync.Map // from net.Conn to *fair.Place
}

func (c *Count) connections() *fair.Room {
	c.once.Do(func() {
		c.room = new(fair.Room)
		c.places = new(sync.Map)
	})
	return c.room
}

// Note updates the count. Use it as http.Server.ConnState.
func (c *Count) Note(nc net.Conn, s http.ConnState) {
	room := c.connections()
	stored, _ := c.places.Load(nc)
	switch place, known := stored.(*fair.Place); {
	case s == http.StateNew:
		c.places.Store(nc, room.Enter(nc))
	case !known:
	case s == http.StateActive:
		place.SetBusy()
	case s == http.StateIdle:
		place.SetIdle()
	default:
		place.Leave()
		c.places.Delete(nc)
	}
}

// Open returns the number of open connections.
func (c *Count) Open() int { return c.connections().Len() }

// Displace implements Options.Displace.
func (c *Count) Displace(newcomer net.Addr) bool { return c.connections().Displace(newcomer) != nil }
