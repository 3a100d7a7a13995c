package resume

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/task"
)

// attachment is one connection that the session is, or was, attached to.
type attachment struct {
	conn    *amqp.Connection
	tap     *tap
	address string
	closes  chan *amqp.Error
	ended   chan struct{} // closed when the session stops using this connection
	leaving sync.Once

	status status

	busy    longlock.Mutex // guards general
	general *amqp.Channel  // for operations that belong to no Publisher or Consumer
}

// status is the session's state as the broker reports it.
type status struct {
	new        bool
	generation int64 // the cluster's generation, which counts promotions
}

// Bounds of the pause between rounds over all addresses.
const (
	pauseMin = 20 * time.Millisecond
	pauseMax = 2 * time.Second
)

// connect tries the addresses in turn until it attaches to the session, ctx ends or an error is
// fatal.
func (s *Session) connect(ctx context.Context) (*attachment, error) {
	pauses := task.Doubling(pauseMin, pauseMax)
	for {
		var last error
		for _, url := range s.addresses() {
			a, err := s.attach(ctx, url)
			if err == nil {
				return a, nil
			}
			if ctx.Err() != nil {
				return nil, fmt.Errorf("%w (last attempt: %w)", ctx.Err(), err)
			}
			if err := s.final(err); err != nil {
				return nil, err
			}
			last = err
		}
		pause := pauses.NextBackOff()
		select {
		case <-time.After(pause + rand.N(pause)):
		case <-ctx.Done():
			return nil, fmt.Errorf("%w (last attempt: %w)", ctx.Err(), last)
		}
	}
}

// attach connects to url, and moves all publishers and consumers to the new connection.
func (s *Session) attach(ctx context.Context, url string) (*attachment, error) {
	a, err := s.dial(ctx, url)
	if err != nil {
		s.o.Events(Event{Kind: Failed, Address: address(url), Err: err})
		return nil, err
	}
	stop := context.AfterFunc(ctx, a.abort)
	defer stop()
	how, err := s.restore(a)
	if err != nil {
		if why := a.reason(); why != nil {
			err = why
		}
		s.detach(a)
		a.abort()
		s.o.Events(Event{Kind: Failed, Address: a.address, Err: err})
		return nil, err
	}
	s.o.Events(Event{Kind: how, Address: a.address})
	return a, nil
}

// dial opens an AMQP connection without any channels.
func (s *Session) dial(ctx context.Context, url string) (*attachment, error) {
	a := &attachment{address: address(url), ended: make(chan struct{}), closes: make(chan *amqp.Error, 1)}
	config := s.o.Config
	config.Properties = s.o.properties(s.incarnation)
	config.SASL = slices.Clone(config.SASL)
	secure, err := tlsOf(url, config.TLSClientConfig)
	if err != nil {
		return nil, err
	}
	config.Dial = func(network, _ string) (net.Conn, error) {
		nc, err := s.connectTo(ctx, network, a.address, s.o.timeout(url))
		if err == nil && secure != nil {
			t := tls.Client(nc, secure)
			nc, err = t, t.HandshakeContext(ctx)
		}
		if err != nil {
			return nil, err
		}
		a.tap = &tap{Conn: nc}
		return a.tap, nil
	}
	if a.conn, err = amqp.DialConfig(strings.Replace(url, "amqps://", "amqp://", 1), config); err != nil {
		if a.tap == nil {
			return nil, err
		}
		_ = a.tap.Close()
		if why := a.reason(); errors.Is(why, ErrTakenOver) {
			return nil, why // amqp091-go reports every refusal as a vhost error
		}
		// A refusal counts too: a node that has lost its quorum refuses an attach that may still be committed.
		s.undecided++
		return nil, err
	}
	// The library clears the socket's deadline after the handshake, and sets the next one only when a frame arrives.
	// Without this deadline, the session would wait for ever for a node whose host fails just then.
	if heartbeat := a.conn.Config.Heartbeat; heartbeat > 0 {
		_ = a.tap.SetReadDeadline(time.Now().Add(2 * heartbeat)) // a closed socket fails the next request instead
	}
	a.conn.NotifyClose(a.closes)
	if capabilities, _ := a.conn.Properties["capabilities"].(amqp.Table); capabilities["session_resumption"] != true {
		_ = a.conn.Close()
		return nil, ErrNoSessions
	}
	return a, nil
}

// connectTo opens the socket. The library clears the deadline once the connection is open.
func (s *Session) connectTo(ctx context.Context, network, address string, timeout time.Duration) (net.Conn, error) {
	dial := s.o.Config.Dial
	if dial == nil {
		d := net.Dialer{Timeout: timeout}
		dial = func(network, address string) (net.Conn, error) { return d.DialContext(ctx, network, address) }
	}
	nc, err := dial(network, address)
	if err != nil {
		return nil, err
	}
	return nc, nc.SetDeadline(time.Now().Add(timeout))
}

// restore reads the session's status, runs Options.Setup if necessary, and attaches the publishers
// and consumers to the connection.
func (s *Session) restore(a *attachment) (how EventKind, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	places, err := a.openAll(s.roles)
	if err != nil {
		return 0, err
	}
	if a.status, err = ask(a.general); err != nil {
		return 0, err
	}
	if how, err = s.compare(a.status); err != nil {
		return 0, err
	}
	s.needsSetup = s.needsSetup || a.status.new || how == Promoted
	if s.needsSetup && s.o.Setup != nil {
		if err = s.o.Setup(a.general); err != nil {
			return 0, err
		}
	}
	s.needsSetup = false
	for _, p := range places {
		if err := p.role.attach(p.ch, how); err != nil && a.conn.IsClosed() {
			return 0, err
		} else if err != nil {
			p.role.fail(err)
		}
	}
	s.generation = a.status.generation
	s.address = a.address
	if hosts, _ := a.tap.heard(); len(hosts) > 0 {
		s.hosts = hosts
	}
	s.link = a
	close(s.up)
	return how, nil
}

// compare reports whether a new connection has started a new session (Attached), resumed the old
// one (Resumed), or reached a promoted standby (Promoted). It returns an error for a former primary
// that does not yet know that its standby was promoted.
func (s *Session) compare(now status) (EventKind, error) {
	switch {
	case now.generation < s.generation:
		return 0, fmt.Errorf("this cluster (generation %d) is a former primary: its standby was promoted (generation %d)",
			now.generation, s.generation)
	case now.generation > s.generation && s.address != "":
		return Promoted, nil
	case now.new:
		return Attached, nil
	}
	return Resumed, nil
}

// ask fetches the session's status from the broker.
func ask(ch *amqp.Channel) (status, error) {
	d, ok, err := ch.Get("amq.session", true)
	if err == nil && !ok {
		err = errors.New("the broker returned no status")
	}
	if err != nil {
		return status{}, fmt.Errorf("read the session's status: %w", err)
	}
	generation, _ := d.Headers["x-session-generation"].(int64)
	return status{new: d.Headers["x-session-state"] == "new", generation: generation}, nil
}

// open opens a channel for a Publisher or Consumer. Session.mu is held, because the channel's
// number is read from the incoming frames, where concurrent opens could not be told apart.
func (a *attachment) open(r role, how EventKind) error {
	ch, err := a.conn.Channel()
	if err != nil {
		return err
	}
	r.setChannelNumber(a.tap.newest())
	return r.attach(ch, how)
}

// do calls f with the channel that belongs to no Publisher or Consumer. It first reopens that
// channel if an error has closed it.
func (a *attachment) do(s *Session, f func(*amqp.Channel) error) error {
	a.busy.Lock()
	defer a.busy.Unlock()
	if a.general.IsClosed() {
		s.mu.Lock()
		ch, err := a.conn.Channel()
		s.mu.Unlock()
		if err != nil {
			return err
		}
		a.general = ch
	}
	return f(a.general)
}

// wait blocks until the connection is lost, and returns the cause.
func (a *attachment) wait(ctx context.Context) error {
	select {
	case e := <-a.closes:
		if why := a.reason(); why != nil {
			return why
		}
		if e != nil {
			return e
		}
		return amqp.ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// reason returns the error with which the server closed the connection, or nil if it sent none.
func (a *attachment) reason() error {
	_, e := a.tap.heard()
	switch {
	case e == nil:
		return nil
	case strings.Contains(e.Reason, "session taken over"):
		return fmt.Errorf("%w: %w", ErrTakenOver, e)
	}
	return e
}

// lost reports whether the connection is over.
func (a *attachment) lost(ctx context.Context) bool { return a.conn.IsClosed() || ctx.Err() != nil }

// gone waits until the session has stopped using this connection.
func (a *attachment) gone(ctx context.Context, s *Session) error {
	select {
	case <-a.ended:
		return nil
	case <-s.over:
		return s.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// abort closes the socket without an AMQP close handshake.
func (a *attachment) abort() {
	a.leaving.Do(func() {
		close(a.ended)
		_ = a.tap.Close()
	})
}
