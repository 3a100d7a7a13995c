package sidecar

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// outageWarning is the wait after which the log says why no node serves.
const outageWarning = 5 * time.Second

// errApplicationGone ends a connection whose application needs no further frame.
var errApplicationGone = errors.New("the application has disconnected")

// closure is a connection.close, as an error.
type closure struct {
	wire.ConnectionClose
	resumable bool
}

func (e *closure) Error() string { return e.ReplyText }

// closeWith returns a close of the sidecar's own.
func closeWith(code uint16, format string, arguments ...any) *closure {
	text := wire.ReplyName(code) + " - sidecar: " + fmt.Sprintf(format, arguments...)
	if len(text) > 255 {
		text = strings.ToValidUTF8(text[:252], "") + "..."
	}
	return &closure{ConnectionClose: wire.ConnectionClose{ReplyCode: code, ReplyText: text}}
}

func (e *closure) frame() []byte { return wire.AppendMethod(nil, 0, &e.ConnectionClose) }

func closeOk() []byte { return wire.AppendMethod(nil, 0, &wire.ConnectionCloseOk{}) }

// final returns the close with which err ends the application's connection, or nil.
func final(err error) *closure {
	if e, ok := errors.AsType[*closure](err); ok && !e.resumable {
		return e
	}
	return nil
}

// opening is the result of a handshake.
type opening struct {
	*link
	tuneOk      []byte
	last        []byte         // the node's last frame, which the application has not got
	resumed     *exact.Resumed // nil for an unprotected connection
	unprotected string
}

// find tries nodes until try succeeds at one, or fails for good. The outage began at the time since.
func (c *conn) find(since time.Time, logsIn bool, try func(*node) (*opening, error)) (*opening, error) {
	nodes := c.s.nodes
	c.s.report.count(func(s *Stats) { s.Waiting++ })
	defer c.s.report.count(func(s *Stats) { s.Waiting-- })
	for checked := time.Now(); c.ctx.Err() == nil; {
		if time.Since(since) >= c.s.o.OutageTimeout {
			return nil, closeWith(wire.ReplyConnectionForced, "no node has served for %v: %s", c.s.o.OutageTimeout, nodes.problems())
		}
		if time.Since(checked) >= c.tickInterval() {
			checked = time.Now()
			if !c.keepWaiting(since) {
				break
			}
		}
		n := nodes.choose(c.ctx, c.login.vhost, logsIn)
		if n == nil {
			continue
		}
		o, err := try(n)
		_, refused := errors.AsType[*closure](err)
		switch {
		case err == nil:
			nodes.served(n, c.login.vhost)
			return o, nil
		case errors.Is(err, errLooksLocal):
			c.s.report.warn("refused an application", err.Error())
			return nil, closeWith(wire.ReplyAccessRefused, "%v", err)
		case final(err) != nil || errors.Is(err, errApplicationGone) || c.ctx.Err() != nil:
			return nil, err
		case errors.Is(err, errOutdated):
		case refused:
			nodes.refused(n, c.login.vhost, err)
		default:
			nodes.failed(n, err)
		}
	}
	return nil, errApplicationGone
}

// keepWaiting is called periodically during an outage. It reports false if an application has given up
// opening its connection.
func (c *conn) keepWaiting(since time.Time) bool {
	if time.Since(since) >= outageWarning {
		c.s.report.warn("connections are waiting for a node", c.s.nodes.problems())
	}
	if c.hello.Resumes || c.isHeadless {
		return true
	}
	if c.login.open != nil && c.heartbeat() > 0 && c.app.put(wire.AppendHeartbeat(nil)) != nil {
		return false
	}
	if len(c.app.unread()) > handshakeFrameBytes {
		return true
	}
	err := c.app.fill(time.Millisecond)
	return err == nil || isTimeout(err)
}

// handshake opens the connection at a node, or resumes it there.
func (c *conn) handshake(n *node) (*opening, error) {
	l, err := c.s.connect(c.ctx, n, c.local)
	if err != nil {
		return nil, err
	}
	o := &opening{link: l}
	err = l.greet()
	if err == nil && l.unavailable && !c.s.nodes.mayAsk(n) {
		err = errUnavailable
	}
	if err == nil {
		err = c.logIn(o)
	}
	if err == nil && o.unprotected == "" {
		err = c.open(o)
	}
	if err == nil {
		return o, nil
	}
	_, refused := errors.AsType[*closure](err)
	if refused {
		_ = l.put(closeOk()) // the node may have closed the socket
	}
	l.close()
	if l.unavailable && !errors.Is(err, errApplicationGone) && (final(err) == nil || c.hello.Resumes) {
		return nil, errUnavailable // a standby may not know the user yet
	}
	return nil, err
}

// logIn performs the handshake up to connection.tune. It asks the application for the frames that it has not
// sent yet.
func (c *conn) logIn(o *opening) error {
	if c.hello.Resumes && !o.capable {
		return &closure{wire.ConnectionClose{ReplyText: "its version cannot resume a connection"}, true}
	}
	if c.login.startOk == nil {
		var m wire.ConnectionStartOk
		if _, err := c.ask(o.start, &m); err != nil {
			return err
		}
		c.login.setStartOk(&m)
	}
	o.start = nil
	c.mu.Lock()
	secret := c.secret
	c.mu.Unlock()
	if err := o.put(c.login.startOkWith(secret)); err != nil {
		return err
	}
	f, err := o.next(handshakeTimeout)
	var tune wire.ConnectionTune
	refusal := new(closure)
	switch {
	case err != nil:
		return err
	case f.decode(&refusal.ConnectionClose):
		return c.loginRefused(o.link, refusal, secret)
	case f.decode(&tune):
		return c.tune(o, f.raw, &tune)
	case c.login.open == nil && f.method() == wire.IDConnectionSecure:
		o.last = bytes.Clone(f.raw)
		o.unprotected = "its login has a challenge"
		return nil
	}
	return errUnexpected
}

var errUnexpected = errors.New("it sent an unexpected frame in the handshake")

// loginRefused decides whether another try can succeed.
func (c *conn) loginRefused(l *link, refusal *closure, secret []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case l.unavailable && c.hello.Resumes:
	case secret != nil: // a node ignores a local user's new secret, so the password may still be the first one
		refusal.resumable = true
		if bytes.Equal(secret, c.secret) {
			c.secret = nil
		}
	case c.overLoopback && !isLocal(l.RemoteAddr()): // the user may be guest
		refusal.resumable = true
	case c.login.expectsSilence && c.login.open == nil && refusal.ReplyCode == wire.ReplyAccessRefused:
		return errApplicationGone
	}
	return refusal
}

// tune gets connection.tune-ok and connection.open from the application, unless it has sent them. A later
// node gets the application's limits, or its own if those are lower.
func (c *conn) tune(o *opening, proposal []byte, limits *wire.ConnectionTune) (err error) {
	x := &c.login
	if x.open != nil {
		lower := x.tuning
		lower.ChannelMax = min(lower.ChannelMax, cmp.Or(limits.ChannelMax, lower.ChannelMax))
		lower.FrameMax = min(lower.FrameMax, cmp.Or(limits.FrameMax, lower.FrameMax))
		o.tuneOk = wire.AppendMethod(nil, 0, &lower)
		return nil
	}
	if _, err = c.ask(proposal, &x.tuning); err != nil {
		return err
	}
	x.tuning.FrameMax = cmp.Or(x.tuning.FrameMax, limits.FrameMax) // the next node may have another default
	o.tuneOk = wire.AppendMethod(nil, 0, &x.tuning)
	var m wire.ConnectionOpen
	x.open, err = c.ask(nil, &m)
	x.vhost = m.VirtualHost
	return err
}

// ask sends a frame to the application, if there is one, and returns its answer.
func (c *conn) ask(question []byte, answer wire.Method) ([]byte, error) {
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

// open performs the handshake from connection.tune-ok on.
func (c *conn) open(o *opening) error {
	frames := o.tuneOk
	silence := handshakeTimeout
	if o.capable {
		frames = c.appendHello(frames)
		silence = silenceTimeout
	}
	err := o.put(append(frames, c.login.open...))
	refusal := new(closure)
	for count := 0; err == nil && o.last == nil; count++ {
		var f *frame
		const framesExpected = 8
		if count == framesExpected {
			return errUnexpected
		}
		if f, err = o.next(silence); err == nil {
			err = c.takeAnswer(o, f, refusal)
		}
	}
	if err == nil && o.resumed == nil && c.hello.Resumes {
		return errUnexpected
	}
	return err
}

// takeAnswer handles one of the frames that answer connection.open.
func (c *conn) takeAnswer(o *opening, f *frame, refusal *closure) error {
	var hosts exact.Hosts
	var resumed exact.Resumed
	unprotected := exact.Notice{Of: exact.KindUnprotected}
	switch {
	case exact.Decode(&f.Frame, &hosts):
		c.s.nodes.learn(o.link, hosts.Addresses)
	case exact.Decode(&f.Frame, &resumed):
		o.resumed = &resumed
	case exact.Decode(&f.Frame, &unprotected):
		o.unprotected = unprotected.Reason
	case exact.KindOf(&f.Frame) == exact.KindRetry:
		refusal.resumable = true
	case f.decode(&refusal.ConnectionClose):
		refusal.resumable = refusal.resumable || (!o.capable && refusal.ReplyCode == wire.ReplyConnectionForced)
		return refusal
	case f.method() == wire.IDConnectionOpenOk:
		o.last = bytes.Clone(f.raw)
		o.unprotected = cmp.Or(o.unprotected, "the broker has no exact resume for it")
	default:
		return errUnexpected
	}
	return nil
}

// appendHello appends the request to create or resume the session.
func (c *conn) appendHello(frames []byte) []byte {
	newest := c.s.newestGeneration(c.login.vhost)
	c.mu.Lock()
	defer c.mu.Unlock()
	h := &c.hello
	h.Attempt++
	h.Generation = c.generation.number
	h.Received = c.mark.Received
	h.Stored = c.mark.Stored
	h.Answered = c.mark.Answered
	h.VhostID = newest.vhostID
	h.NewestGeneration = newest.number
	h.HasAllInput = c.in.first == 0
	frames = exact.Append(frames, h)
	for key, data := range c.memos {
		for piece := range slices.Chunk(data, wire.FrameMaxMin/2) {
			frames = exact.Append(frames, &exact.Memo{Key: key, Data: piece})
		}
	}
	return frames
}
