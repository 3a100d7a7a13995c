package sidecar

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/ticket"
)

const failureClose = "authentication_failure_close"

// login is the application's half of the handshake, which the sidecar repeats at every node.
type login struct {
	// mu guards the fields until they are set, and the application's socket until the connection is open.
	mu longlock.Mutex
	credentials
	app    *application // nil once the connection is open
	dialog *dialog      // set while an AMQP 1.0 application opens its connection
	failed bool         // the application's handshake has failed

	secret atomic.Pointer[[]byte] // from the last connection.update-secret

	// These belong to the goroutine that reads the nodes, which holds conn.mu to change the ticket.
	ticket      string
	unfinalized bool // a node has offered a session without a lease
}

// credentials is the part of a login that is constant once the connection is open.
type credentials struct {
	startOk, open  []byte // frames; nil until the application has sent them
	tuning         wire.ConnectionTuneOk
	vhost          string
	tunnel         *exact.Tunnel // nil for an application of AMQP 0-9-1
	account        account
	accepted       time.Time
	local          bool // the application is on this host
	overLoopback   bool // the first node was reached over loopback
	expectsSilence bool // the application knows a refused login only by a closed socket
	hearsBlocked   bool // it understands connection.blocked
}

// account is whom a node has taken a login for. It is empty if the node has not said so.
type account struct{ vhost, user, owner string }

func newLogin(a *application) *login { return &login{app: a, credentials: credentials{local: a.local}} }

// copy returns the login of an open connection, for another one.
func (x *login) copy() *login {
	other := &login{credentials: x.credentials}
	other.secret.Store(x.secret.Load())
	return other
}

// complete records that a node has accepted the login.
func (x *login) complete(o *opening) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.app = nil
	x.accepted = time.Now()
	x.overLoopback = isLocal(o.RemoteAddr())
	if t, ok := ticket.Parse(o.resumed.Ticket); ok {
		x.account = account{t.Vhost, t.User, t.Owner}
	}
}

func (x *login) peer() state.Peer {
	return state.Peer{Heartbeat: time.Duration(x.tuning.Heartbeat) * time.Second, FrameMax: x.tuning.FrameMax, HearsBlocked: x.hearsBlocked}
}

// key identifies the credentials together with a connection.open, which may be nil.
func (x *login) key(open []byte) [sha256.Size]byte {
	m := decodeStartOk(x.startOk)
	return sha256.Sum256(fmt.Appendf(nil, "%v %q %q %q", x.local, m.Mechanism, m.Response, open))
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
func (x *login) startOkWith(secret *[]byte) []byte {
	if secret == nil {
		return x.startOk
	}
	m := decodeStartOk(x.startOk)
	switch m.Mechanism {
	case "PLAIN":
		m.Response = slices.Concat(m.Response[:bytes.LastIndexByte(m.Response, 0)+1], *secret)
	case "AMQPLAIN":
		fields, _ := message.ParseTable(m.Response) // a node has accepted it
		m.Response = message.AppendTable(nil, with(fields, "PASSWORD", string(*secret)))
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
	m := new(wire.ConnectionStartOk)
	f := frames.First(startOk) // setStartOk has encoded it
	f.Decode(m)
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
func (x *login) askLogin(start []byte) error {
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
		_, err = x.ask(start, m)
	}
	if err == nil {
		x.setStartOk(m)
	}
	return err
}

// askVhost gets connection.tune-ok and connection.open from the application, unless it has sent them.
func (x *login) askVhost(g *greeting) (err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.open != nil {
		return nil
	}
	if x.dialog != nil { // the front end has the heartbeats, and a tunnel its own limits
		if x.vhost, x.tunnel, err = x.dialog.askVhost(cmp.Or(g.defaultVhost, "/")); err == nil {
			x.open = wire.AppendMethod(nil, 0, &wire.ConnectionOpen{VirtualHost: x.vhost})
		}
		return err
	}
	if _, err = x.ask(wire.AppendMethod(nil, 0, &g.limits), &x.tuning); err != nil {
		return err
	}
	x.tuning.FrameMax = cmp.Or(x.tuning.FrameMax, g.limits.FrameMax) // the next node may have another default
	var m wire.ConnectionOpen
	x.open, err = x.ask(nil, &m)
	x.vhost = m.VirtualHost
	return err
}

// ask sends a frame to the application, if there is one, and returns its answer.
func (x *login) ask(question []byte, answer wire.Method) (_ []byte, err error) {
	if x.failed { // the other goroutine of the handshake reports that
		return nil, errApplicationGone
	}
	defer func() { x.failed = err != nil }()
	if question != nil && x.app.put(question) != nil {
		return nil, errApplicationGone
	}
	f, err := x.app.nextFrame(handshakeTimeout)
	_, malformed := errors.AsType[*wire.FrameError](err)
	switch {
	case malformed:
		return nil, x.badInput(wire.ReplyFrameError, err.Error())
	case err != nil:
		return nil, errApplicationGone
	case f.Method() == wire.IDConnectionClose:
		_ = x.app.put(frames.CloseOk()) // the connection ends either way
		return nil, errApplicationGone
	case !f.Decode(answer):
		return nil, x.badInput(wire.ReplyCommandInvalid, "expected a well-formed "+answer.ID().String())
	}
	return bytes.Clone(f.Raw), nil
}

// badInput reports an error in the application's handshake, and returns the close for it.
func (x *login) badInput(code uint16, problem string) *frames.Closure {
	x.app.s.report.badInput(problem, x.app)
	return frames.CloseWith(code, "%s", problem)
}

// refuse tells an application why its connection does not open.
func (x *login) refuse(err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if why := frames.Final(err); why != nil && x.app.put(why.Frame()) == nil {
		f, err := x.app.nextFrame(state.CloseTimeout) // closing the socket before the reply would reset it
		if err == nil && f.Channel != 0 {             // the application has sent its first channel.open
			_, _ = x.app.nextFrame(state.CloseTimeout)
		}
	}
}

// isWaiting reports false if the application has given up its handshake.
func (x *login) isWaiting() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.dialog != nil {
		return x.dialog.app.isConnected()
	}
	return x.tunnel != nil || x.app.isConnected() // a tunnel's pipe has no timeout
}
