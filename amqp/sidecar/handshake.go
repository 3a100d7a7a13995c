package sidecar

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

const (
	// unansweredLinks is the number of a connection's links that stay open after their hello has had no answer.
	unansweredLinks = 3
	// predecessorWait is the longest that a new connection waits for the last input of a named session.
	predecessorWait = 2 * time.Second
)

// errApplicationGone ends a connection whose application needs no further frame.
var errApplicationGone = errors.New("the application has disconnected")

// closure is a connection.close, as an error.
type closure struct {
	wire.ConnectionClose
	resumable bool
	rescues   bool // the session is gone, but a new one can deliver its publishes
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

func (o *opening) generation() generation {
	return generation{o.deployment, o.resumed.VhostID, o.resumed.Generation}
}

// handshake opens the connection at a node, or resumes it there. ctx can end it only before the hello.
func (c *conn) handshake(ctx context.Context, n *node) (*opening, error) {
	l, err := c.s.connect(ctx, n, c.local, c.s.nodes.timeout(n))
	if err != nil {
		return nil, err
	}
	o := &opening{link: l}
	err = l.greet()
	if err == nil && !c.s.nodes.greeted(l, c.wish()) {
		err = errOutdated // a stranger gets no password, and its refusal would mean nothing
	}
	if err == nil && l.slow && c.s.nodes.hasFaster(c.wish()) {
		err = errOutdated
	}
	if err == nil && l.unavailable && !c.s.nodes.mayAsk(n) {
		err = errUnavailable
	}
	if err == nil {
		err = c.logIn(o)
	}
	if err == nil && o.unprotected == "" {
		l.bind(c.ctx)
		if err = c.open(o); isTimeout(err) && c.hello.Resumes {
			c.keepUnanswered(l)
			return nil, err
		}
	}
	if err == nil {
		return o, nil
	}
	_, refused := errors.AsType[*closure](err)
	if refused {
		_ = l.put(closeOk()) // the node may have closed the socket
	}
	l.close()
	if l.unavailable && !errors.Is(err, errApplicationGone) && (final(err) == nil || !c.isOpening()) {
		return nil, errUnavailable // a standby may not know the user yet
	}
	return nil, err
}

// keepUnanswered keeps a link open whose hello may have taken the session. A close would start the session's lease.
func (c *conn) keepUnanswered(l *link) {
	if len(c.unanswered) == unansweredLinks {
		c.unanswered[0].close()
		c.unanswered = c.unanswered[1:]
	}
	c.unanswered = append(c.unanswered, l)
}

// logIn performs the handshake up to connection.tune. It asks the application for the frames that it has not
// sent yet.
func (c *conn) logIn(o *opening) error {
	missingTunnel := !o.tunnels && c.login.needsTunnel()
	if missingTunnel && c.isOpening() {
		o.unprotected = "the node's version cannot protect AMQP 1.0"
		return nil
	}
	if missingTunnel || (c.hello.Resumes && !o.capable) {
		return &closure{ConnectionClose: wire.ConnectionClose{ReplyText: "its version cannot resume a connection"}, resumable: true}
	}
	if err := c.askLogin(o.greeting.start); err != nil {
		return err
	}
	c.mu.Lock()
	secret := c.secret
	c.mu.Unlock()
	startOk := c.login.startOkWith(secret)
	if c.ticket != "" && o.version >= exact.Version {
		startOk = withProperty(startOk, exact.PropertyTicket, c.ticket)
	}
	if err := o.put(startOk); err != nil {
		return err
	}
	f, err := c.awaitLogin(o.link)
	refusal := new(closure)
	switch {
	case err != nil:
		return err
	case f.decode(&refusal.ConnectionClose):
		return c.loginRefused(o.link, refusal, secret)
	case f.decode(&o.limits):
		return c.tune(o)
	case !c.login.isComplete() && f.method() == wire.IDConnectionSecure:
		o.last = bytes.Clone(f.raw)
		o.unprotected = "its login has a challenge"
		return nil
	}
	return errUnexpected
}

// awaitLogin returns a node's answer to a login. A node is silent while it asks an identity provider, so only a
// probe shows whether it is still alive.
func (c *conn) awaitLogin(l *link) (*frame, error) {
	for began := time.Now(); ; {
		f, err := l.next(time.Second)
		if !isTimeout(err) || time.Since(began) >= handshakeTimeout+l.timeout {
			return f, err
		}
		if c.s.nodes.isSilent(l.node) {
			return nil, errOutdated
		}
	}
}

var errUnexpected = errors.New("it sent an unexpected frame in the handshake")

// loginRefused decides whether another try can succeed.
func (c *conn) loginRefused(l *link, refusal *closure, secret []byte) error {
	complete := c.login.isComplete()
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
	case c.login.expectsSilence && !complete && refusal.ReplyCode == wire.ReplyAccessRefused:
		return errApplicationGone
	}
	return refusal
}

// tune makes a node's connection.tune-ok. It has the application's limits, or the node's if those are lower.
func (c *conn) tune(o *opening) error {
	asked := c.login.isComplete()
	if err := c.askVhost(&o.limits); err != nil {
		return err
	}
	lower := c.login.tuning
	if asked { // otherwise the node judges the application's own answer
		lower.ChannelMax = min(lower.ChannelMax, cmp.Or(o.limits.ChannelMax, lower.ChannelMax))
		lower.FrameMax = min(lower.FrameMax, cmp.Or(o.limits.FrameMax, lower.FrameMax))
	}
	o.tuneOk = wire.AppendMethod(nil, 0, &lower)
	return nil
}

// open performs the handshake from connection.tune-ok on.
func (c *conn) open(o *opening) error {
	frames := o.tuneOk
	silence := handshakeTimeout
	if o.capable {
		if c.isOpening() && !o.unavailable {
			c.awaitPredecessors()
		}
		if c.login.tunnel != nil {
			frames = exact.Append(frames, c.login.tunnel)
		}
		frames = c.appendHello(frames, o.link)
		silence = o.timeout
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

// awaitPredecessors lets the sessions of applications that have gone end first. A restarted application would
// otherwise find its exclusive queues locked, or take its named session over before the last input.
func (c *conn) awaitPredecessors() {
	ctx, cancel := context.WithTimeout(c.ctx, predecessorWait)
	defer cancel()
	await(ctx, func() bool { return c.s.parting.Load() == 0 })
}

// takeAnswer handles one of the frames that answer connection.open.
func (c *conn) takeAnswer(o *opening, f *frame, refusal *closure) error {
	var hosts exact.Hosts
	var resumed exact.Resumed
	var opened exact.Opened
	unprotected := exact.Notice{Of: exact.KindUnprotected}
	switch {
	case exact.Decode(&f.Frame, &hosts):
		c.s.nodes.learn(o.link, hosts.Addresses)
	case exact.Decode(&f.Frame, &resumed):
		o.resumed = &resumed
	case exact.Decode(&f.Frame, &opened):
		c.opened.Store(&opened)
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
func (c *conn) appendHello(frames []byte, l *link) []byte {
	newest := c.s.newestGeneration(c.login.vhost)
	if !sameDeployment(newest.deployment, l.deployment) { // a restored vhost keeps its id, but not its generation
		newest = generation{}
	}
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
	h.End = c.in.end
	h.Sent = max(h.Sent, h.Applied)
	if c.link != nil {
		h.Sent = max(h.Sent, c.link.sent)
	}
	h.Incomplete = c.mayMissResults()
	c.results.held = c.results.held || (h.Incomplete && c.takesJobs())
	h.Gone = !c.listens()
	h.Unwritten = c.out.dropped || c.out.bytes > 0 || c.hasUnreplicated()
	frames = exact.Append(frames, h)
	if l.version >= exact.Version {
		frames = c.channels.appendRequests(frames, &c.in)
	}
	for key, data := range c.memos {
		for piece := range slices.Chunk(data, wire.FrameMaxMin/2) {
			frames = exact.Append(frames, &exact.Memo{Key: key, Data: piece})
		}
	}
	return frames
}
