package sidecar

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/longlock"
)

const failureClose = "authentication_failure_close"

// login is the application's half of the handshake, which the sidecar repeats at every node.
type login struct {
	// mu guards the fields until they are set, and the application's socket until the connection is open.
	mu *longlock.Mutex

	startOk, open  []byte // frames; nil until the application has sent them
	tuning         wire.ConnectionTuneOk
	vhost          string
	expectsSilence bool // the application knows a refused login only by a closed socket
	hearsBlocked   bool // it understands connection.blocked
	failed         bool // its handshake has failed

	dialog *dialog       // set while an AMQP 1.0 application opens its connection
	tunnel *exact.Tunnel // nil for an application of AMQP 0-9-1
}

// setStartOk keeps the login. It asks the broker for explicit refusals, which a lost node would otherwise
// resemble.
func (x *login) setStartOk(m *wire.ConnectionStartOk) {
	if properties, err := message.ParseTable(m.ClientProperties); err == nil {
		value, _ := properties.Get("capabilities")
		capabilities, _ := value.(message.Table)
		blocked, _ := capabilities.Get("connection.blocked")
		x.hearsBlocked = blocked == true
		if asked, _ := capabilities.Get(failureClose); asked != true {
			x.expectsSilence = true
			m.ClientProperties = message.AppendTable(nil, with(properties, "capabilities", with(capabilities, failureClose, true)))
		}
	}
	x.startOk = wire.AppendMethod(nil, 0, m)
}

func with(t message.Table, key string, value any) message.Table {
	return append(slices.DeleteFunc(t, func(f message.Field) bool { return f.Key == key }), message.Field{Key: key, Value: value})
}

// startOkWith returns the login with the secret of a connection.update-secret, which may be nil.
func (x *login) startOkWith(secret []byte) []byte {
	if secret == nil {
		return x.startOk
	}
	m := decodeStartOk(x.startOk)
	switch m.Mechanism {
	case "PLAIN":
		m.Response = slices.Concat(m.Response[:bytes.LastIndexByte(m.Response, 0)+1], secret)
	case "AMQPLAIN":
		fields, _ := message.ParseTable(m.Response) // a node has accepted it
		m.Response = message.AppendTable(nil, with(fields, "PASSWORD", string(secret)))
	}
	return wire.AppendMethod(nil, 0, m)
}

// rename replaces the connection's name in listings.
func (x *login) rename(name string) { x.startOk = withProperty(x.startOk, "connection_name", name) }

// withProperty returns a connection.start-ok with one more client property.
func withProperty(startOk []byte, key, value string) []byte {
	m := decodeStartOk(startOk)
	properties, _ := message.ParseTable(m.ClientProperties) // a node has accepted them
	m.ClientProperties = message.AppendTable(nil, with(properties, key, value))
	return wire.AppendMethod(nil, 0, m)
}

func decodeStartOk(startOk []byte) *wire.ConnectionStartOk {
	var f frame
	m := new(wire.ConnectionStartOk)
	_, _ = f.parse(startOk, uint32(len(startOk))) // setStartOk has encoded it
	f.decode(m)
	return m
}

// needsTunnel reports whether the application speaks AMQP 1.0.
func (x *login) needsTunnel() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.dialog != nil || x.tunnel != nil
}

func (x *login) isComplete() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.open != nil
}

// askLogin gets connection.start-ok from the application, unless it has sent that.
func (c *conn) askLogin(start []byte) error {
	x := &c.login
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.startOk != nil {
		return nil
	}
	m := new(wire.ConnectionStartOk)
	var err error
	if x.dialog != nil {
		m, err = x.dialog.askLogin(start)
	} else {
		_, err = c.ask(start, m)
	}
	if err == nil {
		x.setStartOk(m)
	}
	return err
}

// askVhost gets connection.tune-ok and connection.open from the application, unless it has sent them.
func (c *conn) askVhost(limits *wire.ConnectionTune) (err error) {
	x := &c.login
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.open != nil {
		return nil
	}
	if x.dialog != nil { // the front end has the heartbeats, and a tunnel its own limits
		if x.vhost, x.tunnel, err = x.dialog.askVhost(); err == nil {
			x.open = wire.AppendMethod(nil, 0, &wire.ConnectionOpen{VirtualHost: x.vhost})
		}
		return err
	}
	if _, err = c.ask(wire.AppendMethod(nil, 0, limits), &x.tuning); err != nil {
		return err
	}
	x.tuning.FrameMax = cmp.Or(x.tuning.FrameMax, limits.FrameMax) // the next node may have another default
	var m wire.ConnectionOpen
	x.open, err = c.ask(nil, &m)
	x.vhost = m.VirtualHost
	return err
}

// ask sends a frame to the application, if there is one, and returns its answer.
func (c *conn) ask(question []byte, answer wire.Method) (_ []byte, err error) {
	if c.login.failed { // the other goroutine of the handshake reports that
		return nil, errApplicationGone
	}
	defer func() { c.login.failed = err != nil }()
	if question != nil && c.app.put(question) != nil {
		return nil, errApplicationGone
	}
	f, err := c.app.next(handshakeTimeout)
	_, malformed := errors.AsType[*wire.FrameError](err)
	switch {
	case malformed:
		return nil, c.badInput(wire.ReplyFrameError, err.Error())
	case err != nil:
		return nil, errApplicationGone
	case f.method() == wire.IDConnectionClose:
		_ = c.app.put(closeOk()) // the connection ends either way
		return nil, errApplicationGone
	case !f.decode(answer):
		return nil, c.badInput(wire.ReplyCommandInvalid, "expected a well-formed "+answer.ID().String())
	}
	return bytes.Clone(f.raw), nil
}
