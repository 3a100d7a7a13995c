package sidecar

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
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

// opening is a handshake with a node, and then its result.
type opening struct {
	*link
	c           *conn // nil for a forwarder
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
	l, err := c.s.connect(ctx, n, c.login.local, c.s.nodes.timeout(n))
	if err != nil {
		return nil, err
	}
	status := c.status()
	o := &opening{link: l, c: c}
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
		err = o.logIn(status)
	}
	if err == nil && o.unprotected == "" {
		l.bind(c.ctx)
		if err = o.open(status); isTimeout(err) && status.Resumes {
			c.keepUnanswered(l)
			return nil, err
		}
	}
	if err == nil {
		return o, nil
	}
	_, refused := errors.AsType[*frames.Closure](err)
	if refused {
		_ = l.put(frames.CloseOk()) // the node may have closed the socket
	}
	l.close()
	if l.unavailable && !errors.Is(err, errApplicationGone) && (frames.Final(err) == nil || !status.Opens) {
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
func (o *opening) logIn(status state.Status) error {
	x := o.c.login
	if x.unfinalized {
		o.incapable = "the cluster offers only version 1 of the exact resume: finalize its upgrade"
	}
	missingTunnel := o.incapable != "" && x.needsTunnel()
	if missingTunnel && status.Opens {
		o.unprotected = o.incapable
		return nil
	}
	if missingTunnel || (status.Resumes && o.incapable != "") {
		return &frames.Closure{ConnectionClose: wire.ConnectionClose{ReplyText: o.incapable}, Resumable: true}
	}
	if err := x.askLogin(o.greeting.start); err != nil {
		return err
	}
	secret := x.secret.Load()
	startOk := x.startOkWith(secret)
	if x.ticket != "" {
		startOk = withProperty(startOk, exact.PropertyTicket, x.ticket)
	}
	if err := o.put(startOk); err != nil {
		return err
	}
	f, err := o.awaitLogin()
	refusal := new(frames.Closure)
	switch {
	case err != nil:
		return err
	case f.Decode(&refusal.ConnectionClose):
		return o.loginRefused(refusal, secret, status.Resumes)
	case f.Decode(&o.limits):
		return o.tune()
	case !x.isComplete() && f.Method() == wire.IDConnectionSecure:
		o.last = bytes.Clone(f.Raw)
		o.unprotected = "its login has a challenge"
		return nil
	}
	return errUnexpected
}

// awaitLogin returns a node's answer to a login. A node is silent while it asks an identity provider, so only a
// probe shows whether it is still alive.
func (o *opening) awaitLogin() (*frames.Frame, error) {
	for began := time.Now(); ; {
		f, err := o.nextFrame(time.Second)
		if !isTimeout(err) || time.Since(began) >= handshakeTimeout+o.timeout {
			return f, err
		}
		if o.c.s.nodes.isSilent(o.node) {
			return nil, errOutdated
		}
	}
}

var errUnexpected = errors.New("it sent an unexpected frame in the handshake")

// loginRefused decides whether another try can succeed.
func (o *opening) loginRefused(refusal *frames.Closure, secret *[]byte, resumes bool) error {
	x := o.c.login
	switch {
	case o.unavailable && resumes:
	case secret != nil: // a node ignores a local user's new secret, so the password may still be the first one
		refusal.Resumable = true
		x.secret.CompareAndSwap(secret, nil)
	case x.overLoopback && !isLocal(o.RemoteAddr()): // the user may be guest
		refusal.Resumable = true
	case x.expectsSilence && !x.isComplete() && refusal.ReplyCode == wire.ReplyAccessRefused:
		return errApplicationGone
	}
	return refusal
}

// tune makes a node's connection.tune-ok. It has the application's limits, or the node's if those are lower.
func (o *opening) tune() error {
	x := o.c.login
	asked := x.isComplete()
	if err := x.askVhost(&o.greeting); err != nil {
		return err
	}
	lower := x.tuning
	if asked { // otherwise the node judges the application's own answer
		lower.ChannelMax = min(lower.ChannelMax, cmp.Or(o.limits.ChannelMax, lower.ChannelMax))
		lower.FrameMax = min(lower.FrameMax, cmp.Or(o.limits.FrameMax, lower.FrameMax))
	}
	o.tuneOk = wire.AppendMethod(nil, 0, &lower)
	return nil
}

// open performs the handshake from connection.tune-ok on.
func (o *opening) open(status state.Status) error {
	c, request := o.c, o.tuneOk
	silence := handshakeTimeout
	if o.incapable == "" {
		if status.Opens && !o.unavailable {
			o.awaitPredecessors()
		}
		if c.login.tunnel != nil {
			request = exact.Append(request, c.login.tunnel)
		}
		request = o.appendHello(request)
		silence = o.timeout
	}
	err := o.put(append(request, c.login.open...))
	refusal := new(frames.Closure)
	for count := 0; err == nil && o.last == nil; count++ {
		var f *frames.Frame
		const framesExpected = 8
		if count == framesExpected {
			return errUnexpected
		}
		if f, err = o.nextFrame(silence); err == nil {
			err = o.takeAnswer(f, refusal)
		}
	}
	if err == nil && o.resumed == nil && status.Resumes {
		return errUnexpected
	}
	if err == nil && o.resumed != nil && !o.resumed.Leased { // the session has had no input, and the next try asks for none
		c.login.unfinalized = !status.Resumes
		_ = o.put(frames.Forced("the session has no lease").Frame()) // otherwise it ends a few seconds later
		return errOutdated
	}
	return err
}

// awaitPredecessors lets the sessions of applications that have gone end first. A restarted application would
// otherwise find its exclusive queues locked, or take its named session over before the last input.
func (o *opening) awaitPredecessors() {
	ctx, cancel := context.WithTimeout(o.c.ctx, predecessorWait)
	defer cancel()
	await(ctx, func() bool { return o.c.s.shared.Parting.Load() == 0 })
}

// takeAnswer handles one of the frames that answer connection.open.
func (o *opening) takeAnswer(f *frames.Frame, refusal *frames.Closure) error {
	c := o.c
	var hosts exact.Hosts
	var resumed exact.Resumed
	var opened exact.Opened
	unprotected := exact.Notice{Of: exact.KindUnprotected}
	switch {
	case exact.Decode(&f.Frame, &hosts):
		c.s.nodes.learn(o.link, hosts.Addresses)
	case exact.Decode(&f.Frame, &resumed):
		o.resumed = &resumed
		c.s.nodes.keepPass(o.link, resumed.Pass)
	case exact.Decode(&f.Frame, &opened):
		c.opened.Store(&opened)
	case exact.Decode(&f.Frame, &unprotected):
		o.unprotected = unprotected.Reason
	case exact.KindOf(&f.Frame) == exact.KindRetry:
		refusal.Resumable = true
	case f.Decode(&refusal.ConnectionClose):
		refusal.Resumable = refusal.Resumable || (o.incapable != "" && refusal.ReplyCode == wire.ReplyConnectionForced)
		return refusal
	case f.Method() == wire.IDConnectionOpenOk:
		o.last = bytes.Clone(f.Raw)
		o.unprotected = cmp.Or(o.unprotected, o.incapable)
	default:
		return errUnexpected
	}
	return nil
}

// appendHello appends the request to create or resume the session.
func (o *opening) appendHello(request []byte) []byte {
	c := o.c
	newest := c.s.newestGeneration(c.login.vhost)
	if !sameDeployment(newest.deployment, o.deployment) { // a restored vhost keeps its id, but not its generation
		newest = generation{}
	}
	hello := c.pass(state.Greeting{VhostID: newest.vhostID, Generation: newest.number}).Frames[0]
	return c.memos.appendTo(append(request, hello...))
}
