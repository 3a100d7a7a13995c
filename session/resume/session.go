package resume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/longlock"
)

// Session is a named session at the broker, together with its current connection.
type Session struct {
	o           Options
	incarnation string
	ctx         context.Context // done when the session is over
	stop        context.CancelFunc
	over        chan struct{} // closed when run has returned
	undecided   int           // attempts to attach that a node may still carry out; only Dial and run use it

	mu         longlock.Mutex
	link       *attachment   // nil while detached
	up         chan struct{} // closed while attached
	roles      []role        // by channel number
	hosts      []string      // further nodes that the broker announced
	address    string        // address of the last connection
	generation int64         // the cluster's generation at the last connection
	needsSetup bool          // Options.Setup must run, and has not succeeded yet
	err        error
}

// role is a Publisher or a Consumer. Each has its own channel.
type role interface {
	// attach starts using a channel. It returns channel errors unwrapped.
	attach(ch *amqp.Channel, how EventKind) error
	// detach says that the channel is lost.
	detach()
	// fail ends the Publisher or Consumer with an error.
	fail(err error)
	channelNumber() uint16
	setChannelNumber(uint16)
}

// numbered is the channel number of a Publisher or Consumer, guarded by Session.mu.
type numbered struct{ number uint16 }

func (n *numbered) channelNumber() uint16     { return n.number }
func (n *numbered) setChannelNumber(k uint16) { n.number = k }

// Dial opens a session. It tries the addresses until one answers or ctx is done.
func Dial(ctx context.Context, o Options) (*Session, error) {
	if err := o.ensureDefaults(); err != nil {
		return nil, err
	}
	life, stop := context.WithCancel(context.Background())
	s := &Session{o: o, incarnation: random(), ctx: life, stop: stop, over: make(chan struct{}), up: make(chan struct{})}
	a, err := s.connect(ctx)
	if err != nil {
		stop()
		return nil, fmt.Errorf("resume: dial: %w", err)
	}
	go s.run(a)
	return s, nil
}

// ID returns the session's id.
func (s *Session) ID() string { return s.o.Session }

// Err returns why the session has ended, or nil while it is running.
func (s *Session) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// run keeps the session attached until it is over.
func (s *Session) run(a *attachment) {
	defer close(s.over)
	for {
		err := a.wait(s.ctx)
		s.detach(a)
		if s.Err() != nil { // closed by Close
			s.finish(nil)
			return
		}
		s.o.Events(Event{Kind: Lost, Address: a.address, Err: err})
		if err = s.final(err); err == nil {
			a, err = s.connect(s.ctx)
		}
		if err != nil {
			s.finish(err)
			return
		}
	}
}

// final returns an error if the session must stop reconnecting. It tolerates a takeover that one of
// the session's own failed connection attempts may have caused. If it was another process after
// all, the broker refuses the next attempt.
func (s *Session) final(err error) error {
	if s.undecided > 0 && errors.Is(err, ErrTakenOver) && !strings.Contains(err.Error(), "newer incarnation") {
		s.undecided--
		return nil
	}
	return fatal(err)
}

// fatal returns err if reconnecting cannot help, and nil otherwise.
func fatal(err error) error {
	var e *amqp.Error
	switch {
	case errors.Is(err, ErrTakenOver), errors.Is(err, ErrNoSessions):
		return err
	case errors.As(err, &e) && e.Server && e.Code != amqp.ConnectionForced && e.Code != amqp.InternalError && e.Code != amqp.ResourceLocked:
		return err
	}
	return nil
}

// detach tells the publishers and consumers that the connection is lost, and closes it.
func (s *Session) detach(a *attachment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link != a {
		return
	}
	s.link = nil
	s.up = make(chan struct{})
	for _, r := range s.roles {
		r.detach()
	}
	a.abort()
}

// finish ends the session.
func (s *Session) finish(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
	}
	if s.err == nil {
		s.err = ErrClosed
	}
	s.stop()
	for _, r := range s.roles {
		r.fail(s.err)
	}
	s.roles = nil
}

// Close waits until all publishes are confirmed, and then ends the session at the broker. If ctx
// ends first, Close still ends the session, and returns ctx's error.
func (s *Session) Close(ctx context.Context) error {
	var waiting error
	for _, p := range s.publishers() {
		if err := p.drained(ctx); err != nil {
			waiting = err
		}
	}
	s.mu.Lock()
	if s.err != nil {
		s.mu.Unlock()
		return s.err
	}
	s.err = ErrClosed
	a := s.link
	s.mu.Unlock()
	var err error
	if a != nil {
		err = a.conn.Close()
	}
	s.stop()
	<-s.over
	return errors.Join(waiting, err)
}

func (s *Session) publishers() []*Publisher {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*Publisher
	for _, r := range s.roles {
		if p, ok := r.(*Publisher); ok {
			list = append(list, p)
		}
	}
	return list
}

// Do calls f with a channel of the current connection, and calls it again if the connection is lost
// meanwhile. f must therefore be idempotent, as declares and binds are. Any other error is
// returned, and affects only that channel.
func (s *Session) Do(ctx context.Context, f func(*amqp.Channel) error) error {
	for {
		a, err := s.await(ctx)
		if err != nil {
			return err
		}
		err = a.do(s, f)
		if err == nil || !a.lost(s.ctx) {
			return err
		}
		if err := a.gone(ctx, s); err != nil {
			return err
		}
	}
}

// await waits until the session is connected, and returns the connection.
func (s *Session) await(ctx context.Context) (*attachment, error) {
	for {
		s.mu.Lock()
		a := s.link
		up := s.up
		err := s.err
		s.mu.Unlock()
		switch {
		case err != nil:
			return nil, err
		case a != nil:
			return a, nil
		}
		select {
		case <-up:
		case <-s.ctx.Done():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// enter opens a channel for a new Publisher or Consumer, and registers it for later connections.
func (s *Session) enter(ctx context.Context, r role) error {
	for {
		a, err := s.await(ctx)
		if err != nil {
			return err
		}
		if err = s.enterOn(a, r); err == nil {
			return nil
		}
		if !a.lost(s.ctx) {
			return err
		}
		if err := a.gone(ctx, s); err != nil {
			return err
		}
	}
}

func (s *Session) enterOn(a *attachment, r role) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link != a {
		return amqp.ErrClosed
	}
	if len(s.roles)+1 >= int(a.conn.Config.ChannelMax) { // one number is reserved for the general channel
		return amqp.ErrChannelMax
	}
	if err := a.open(r, Attached); err != nil {
		return err
	}
	s.roles = append(s.roles, r)
	return nil
}

// reopen gives a Publisher or Consumer whose channel has failed a new one on the same connection.
func (s *Session) reopen(r role) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link == nil {
		return nil // the role gets a channel on the next connection
	}
	return s.link.open(r, Resumed)
}

// leave unregisters a Publisher or Consumer.
func (s *Session) leave(r role) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roles = slices.DeleteFunc(s.roles, func(x role) bool { return x == r })
}
