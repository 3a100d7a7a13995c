package endpoint

import (
	"context"
	"crypto/x509"
	"errors"
	"time"

	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// remoteSession is a Session of a front end that runs in a sidecar.
type remoteSession interface{ ExcusesSilence() bool }

var errLogin = errors.New("malformed login")

// certificate returns the client's verified certificate, or nil.
func (c *Conn) certificate() *x509.Certificate {
	state := c.tlsState()
	if state == nil || len(state.VerifiedChains) == 0 {
		return nil
	}
	return state.VerifiedChains[0][0]
}

// Secure reports whether the connection uses TLS.
func (c *Conn) Secure() bool { return c.tlsState() != nil }

// Certified reports whether the client can log in with a verified certificate.
func (c *Conn) Certified() bool { return c.opts.Certified != nil && c.certificate() != nil }

// Login authenticates the client and returns the user's name. Every refusal takes the same fixed
// delay. A *session.Error means that authentication is unavailable (Options.Authenticate), and is
// returned at once. The time spent does not count towards the handshake timeout, because many
// clients may log in together. Only the reading goroutine may call it.
func (c *Conn) Login(with sasl.Credentials) (string, error) {
	name := ""
	err := errLogin
	begun := time.Now()
	if with.External {
		name, err = c.opts.Certified(c.certificate(), c.nc.RemoteAddr())
	} else if (c.opts.Identify != nil || c.opts.IdentifyClient != nil) && with.Mechanism != "" {
		var who *auth.Identity
		if who, err = c.identify(with); err == nil {
			name = who.User
			c.lease = auth.NewLease(who)
		}
	} else if with.User != "" {
		name, err = c.opts.Authenticate(with.User, with.Password, c.nc.RemoteAddr())
	}
	c.due = c.due.Add(time.Since(begun))
	c.reportLogin(with, name, err)
	if err != nil && !errors.As(err, new(*session.Error)) {
		delay := time.NewTimer(c.opts.LoginDelay)
		defer delay.Stop()
		select {
		case <-delay.C:
		case <-c.over:
		}
	}
	return name, err
}

// LoginByTicket is Login for the resume of an exact session. It returns "" and no error if the ticket is not valid.
func (c *Conn) LoginByTicket(text, mechanism string) (string, error) {
	if c.opts.Ticket == nil {
		return "", nil
	}
	who, err := c.opts.Ticket(text, c.nc.RemoteAddr())
	if who == nil {
		return "", err
	}
	c.lease = auth.NewLease(who)
	c.reportLogin(sasl.Credentials{User: who.User, Mechanism: mechanism}, who.User, nil)
	return who.User, nil
}

func (c *Conn) identify(with sasl.Credentials) (*auth.Identity, error) {
	if c.opts.IdentifyClient != nil {
		return c.opts.IdentifyClient(with, c.nc.RemoteAddr())
	}
	return c.opts.Identify(with.User, with.Password, c.nc.RemoteAddr())
}

// Refresh checks a new secret, such as a renewed token, of a client that is logged in. After an
// error, whose text is for the client, the caller must close the connection. Only the reading
// goroutine may call it.
func (c *Conn) Refresh(secret string) error {
	if c.opts.Refresh == nil {
		return nil
	}
	return c.opts.Refresh(c.User(), c.lease, secret, c.nc.RemoteAddr())
}

func (c *Conn) attachTo(ctx context.Context, a session.Attach, e session.Endpoint) (Session, error) {
	a.Connection = c.name
	a.Lease = c.lease
	a.Published = &c.published
	s, err := c.opts.Attach(ctx, a, e)
	if errors.Is(err, context.DeadlineExceeded) {
		const cause = "its Raft leader does not respond, or it is busy with a large deletion; retry or connect to another node"
		err = &session.Error{Code: core.CodeConnectionForced, Text: "vhost " + a.Vhost + " is unavailable: " + cause}
	}
	return s, err
}

// Join attaches an additional session for a part of the connection, such as a resumable AMQP 1.0
// link. e receives its events, and the caller must detach it. Only the reading goroutine may call
// Join.
func (c *Conn) Join(a session.Attach, e session.Endpoint) (Session, error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.opts.HandshakeTimeout)
	defer cancel()
	return c.attachTo(ctx, a, e)
}

// Attach attaches the connection to its session when the client opens it. about has the Title,
// Properties and ChannelMax for listings. Only the reading goroutine may call it.
func (c *Conn) Attach(a session.Attach, about Info) (Session, error) {
	c.mu.Lock()
	c.vhost = a.Vhost
	c.mu.Unlock()
	key := clientKey{a.Vhost, a.User, a.ClientID}
	if a.Subscriber != nil {
		c.opts.subscribers.awaitInput(key)
	}
	c.awaitLosses(&a)
	c.readers.protocol = a.Protocol
	c.readers.vhost = a.Vhost
	if trace, vhost := c.opts.Streamed, a.Vhost; trace != nil {
		c.readers.trace = func(stream string, m message.Numbered) *core.Step { return trace(vhost, stream, m) }
	}
	e := c.endpointFor(&a)
	s, err := c.attachUnlessRefused(a, e)
	if err != nil {
		return nil, err
	}
	if _, ok := s.(remoteSession); ok {
		c.out.mu.Lock()
		c.out.keepsRecords = true
		c.out.mu.Unlock()
	}
	if a.Subscriber != nil {
		c.subscriber = c.opts.subscribers.add(key, c)
	}
	defer c.closeIfRefused()
	defer c.reportConnection(Watcher.Opened)
	defer c.opened()
	c.unwatch = c.opts.Flow.Watch(a.Vhost, c.flowChanged)
	c.attached = true
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session = s
	c.info = about
	c.info.User = a.User
	c.info.Vhost = a.Vhost
	c.info.Exact = a.Exact != nil && a.Exact.Unprotected == ""
	c.info.Mechanism = c.mechanism
	c.info.Group = s.Group()
	if c.lease != nil {
		c.info.Owner = c.lease.Identity().Owner
	}
	return s, nil
}
