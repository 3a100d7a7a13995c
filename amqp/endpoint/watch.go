package endpoint

import (
	"crypto/tls"
	"errors"

	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// Watcher is told of logins and connections. Its methods must not block.
type Watcher interface {
	// LoggedIn reports the result of a login. c.User is the name that the client gave.
	LoggedIn(c Info, refusal error)
	// Opened reports a connection that has entered its vhost, and Closed reports its end.
	Opened(c Info)
	Closed(c Info)
}

// tlsState returns nil for a connection without TLS.
func (c *Conn) tlsState() *tls.ConnectionState {
	secured, ok := c.transport().(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		return nil
	}
	state := secured.ConnectionState()
	return &state
}

// watched returns the description of the connection for reports of its login, opening and closing.
func (c *Conn) watched() Info {
	x := c.Info()
	x.TLS = c.tlsState()
	return x
}

// reportLogin reports a login, unless the node was unable to check it.
func (c *Conn) reportLogin(with sasl.Credentials, name string, err error) {
	if c.mechanism = with.Mechanism; c.opts.Watcher == nil || errors.As(err, new(*session.Error)) {
		return
	}
	x := c.watched()
	x.Mechanism = with.Mechanism
	if x.User = name; err != nil {
		x.User = auth.Loggable(with.User)
	}
	c.opts.Watcher.LoggedIn(x, err)
}

// reportConnection tells Options.Watcher that the connection was opened or closed. It does nothing
// if the client never opened a vhost.
func (c *Conn) reportConnection(report func(Watcher, Info)) {
	if c.opts.Watcher != nil && c.attached {
		report(c.opts.Watcher, c.watched())
	}
}
