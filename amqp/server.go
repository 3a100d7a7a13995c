package amqp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/listener"
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/panics"
)

// Options configure a Server. Zero values select the defaults.
type Options struct {
	Endpoint            endpoint.Options
	ConnectionsMax      func() int    // connections that the open-file limit allows, logged in or not; nil means unlimited
	HandshakesMax       int           // maximum connections in their handshake; default 1024
	TLSHandshakeTimeout time.Duration // default 5 s
	Logger              *slog.Logger  // nil discards the log

	// Balancers finds the addresses of clients behind load balancers; nil trusts no balancer.
	Balancers *listener.Balancers
	// Lap paces new and lost connections; nil handles them at once.
	Lap crowd.Lap
	// TurnsAway reports whether clients must try another node. Those of AMQP 1.0 are then disconnected after their
	// protocol header. It may be nil.
	TurnsAway func() bool
}

// ConnectionInfo is what listings show of a connection.
type ConnectionInfo = endpoint.Info

// Server serves clients on any number of listeners.
type Server struct {
	opts       Options
	endpoint   atomic.Pointer[endpoint.Options] // for new connections; SetLimits replaces it
	arrivals   fair.Room                        // the connections that are not open yet
	starts     *crowd.Line[fair.Source]         // starts the goroutines of new connections
	gate       *crowd.Gate
	handshakes *fair.Turns // for those that have begun their handshake

	mu        sync.Mutex
	closed    bool
	listeners map[net.Listener]struct{}
	sockets   map[net.Conn]bool // true once the socket has an endpoint, which then closes it
	conns     map[*endpoint.Conn]struct{}
	serving   sync.WaitGroup
}

// New makes a Server.
func New(o Options) *Server {
	o.HandshakesMax = cmp.Or(o.HandshakesMax, 1024)
	o.TLSHandshakeTimeout = cmp.Or(o.TLSHandshakeTimeout, 5*time.Second)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Endpoint.Logger = cmp.Or(o.Endpoint.Logger, o.Logger)
	o.Balancers = cmp.Or(o.Balancers, listener.NewBalancers(nil, o.Logger))
	o.Endpoint.Streams = cmp.Or(o.Endpoint.Streams, &endpoint.StreamCounts{})
	o.Endpoint.Losses = crowd.New[string](o.Lap)
	o.Endpoint.EnsureDefaults()
	s := &Server{
		opts:       o,
		starts:     crowd.New[fair.Source](o.Lap),
		gate:       crowd.NewGate(o.Lap),
		handshakes: fair.NewTurns(o.HandshakesMax),
		listeners:  map[net.Listener]struct{}{}, sockets: map[net.Conn]bool{}, conns: map[*endpoint.Conn]struct{}{},
	}
	s.endpoint.Store(&s.opts.Endpoint)
	return s
}

// SetLimits replaces the Tuning and MaxMessageBytes of Options.Endpoint for new connections.
func (s *Server) SetLimits(tuning endpoint.Tuning, maxMessageBytes uint64) {
	o := s.opts.Endpoint
	o.Tuning = tuning
	o.MaxMessageBytes = maxMessageBytes
	o.EnsureDefaults()
	s.endpoint.Store(&o)
}

// Streams returns the counts of the deliveries from streams to the server's clients.
func (s *Server) Streams() *endpoint.StreamCounts { return s.opts.Endpoint.Streams }

// ServePort accepts clients on port until ctx ends or the server is closed, and then closes port
// and returns nil. All listeners share the limits on connections.
func (s *Server) ServePort(ctx context.Context, port net.Listener, p Port) error {
	if p.Protocol != AMQP && frontEnds[p.Protocol].speak == nil {
		return errors.Join(fmt.Errorf("the protocol %q is unknown", p.Protocol), port.Close())
	}
	served := &servedPort{Port: p}
	l := listener.New(port, listener.Options{Open: s.Sockets, Max: s.opts.ConnectionsMax, Displace: s.displace, Logger: s.opts.Logger})
	if !s.listen(l) {
		return l.Close()
	}
	defer s.unlisten(l)
	stop := context.AfterFunc(ctx, func() { _ = l.Close() })
	defer stop()
	for {
		nc, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil || s.isClosed() {
				return nil
			}
			return fmt.Errorf("accept clients on %s: %w", l.Addr(), err)
		}
		s.admit(nc, served)
	}
}

// Take serves an in-process connection, which did not come from a listener.
func (s *Server) Take(nc net.Conn) { s.admit(nc, &servedPort{Port: Port{Protocol: AMQP}}) }

// admit serves a new connection in a goroutine of its own, or closes it.
func (s *Server) admit(nc net.Conn, p *servedPort) {
	if !s.hasRoomFor(nc) || !s.enter(nc) {
		_ = nc.Close()
		return
	}
	x := &accepted{server: s, socket: nc, port: p, arrival: &arrival{place: s.arrivals.Enter(nc)}}
	s.starts.Add(fair.SourceOf(nc.RemoteAddr()), &x.waiter, x)
}

// serve handles one connection until it ends.
func (s *Server) serve(nc net.Conn, p *servedPort, a *arrival) {
	defer s.leave(nc)
	defer a.end()
	defer panics.Recover(s.opts.Logger, panics.Connection, func() { _ = nc.Close() })
	if c := s.greet(nc, p, a); c != nil {
		defer s.remove(c)
		c.Serve(a.end)
	}
}

// greet detects a client's protocol and returns its endpoint, or nil on failure. It is a separate
// function so that its stack frame is freed, which lets an idle connection's stack fit into 4 KiB.
func (s *Server) greet(nc net.Conn, p *servedPort, a *arrival) *endpoint.Conn {
	client, err := s.opts.Balancers.Resolve(nc, s.opts.Endpoint.HandshakeTimeout)
	if err != nil {
		_ = nc.Close()
		return nil
	}
	o := p.options(s.endpoint.Load())
	timeout := o.HandshakeTimeout
	if p.TLS != nil {
		timeout = s.opts.TLSHandshakeTimeout
	}
	spent := s.awaitTurn(a, nc, client.RemoteAddr(), timeout)
	if p.TLS != nil {
		client, err = secure(client, p.TLS, timeout-spent)
		spent = 0 // the protocol's handshake has a timeout of its own
	}
	if err != nil {
		s.logFailedTLS(client, err)
		_ = nc.Close()
		return nil
	}
	c := s.open(client, p, o, time.Now().Add(-spent))
	if c == nil || !s.add(nc, c) {
		_ = client.Close()
		return nil
	}
	return c
}

func secure(nc net.Conn, t *tls.Config, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c := tls.Server(nc, t)
	return c, c.HandshakeContext(ctx)
}

// logFailedTLS logs a port probe at debug level, and any other failure, such as a missing client
// certificate, at info level.
func (s *Server) logFailedTLS(nc net.Conn, err error) {
	level := slog.LevelInfo
	record, notTLS := errors.AsType[tls.RecordHeaderError](err)
	if notTLS {
		s.opts.Balancers.ExplainRefusal(nc, string(record.RecordHeader[:]))
	}
	if notTLS || listener.Abandoned(err) {
		level = slog.LevelDebug
	}
	s.opts.Logger.Log(context.Background(), level, "TLS handshake failed", "peer", nc.RemoteAddr().String(), "error", err)
}
