package management

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// The connection name of the admin API's sessions, and the number of their only channel.
const (
	adminSessionName = api.AdminSessionName
	adminChannel     = 1
)

// adminSession is a broker session for a caller of the admin API. The same rules apply to it as to
// an AMQP client's session.
type adminSession struct {
	*session.Session
	opening bool // the reply to the channel's opening has not been taken yet

	wake   task.Signal // signalled when an event arrives or the session closes
	mu     sync.Mutex
	events []session.Event
	closed *session.Error
}

var _ session.Endpoint = (*adminSession)(nil)

// Events implements session.Endpoint. The buffer stays small, because callers wait for their
// replies.
func (t *adminSession) Events(events []session.Event) {
	t.mu.Lock()
	t.events = append(t.events, events...)
	t.mu.Unlock()
	t.wake.Wake()
}

// Closed implements session.Endpoint.
func (t *adminSession) Closed(err *session.Error) {
	t.mu.Lock()
	t.closed = err
	t.mu.Unlock()
	t.wake.Wake()
}

// Ending implements session.Endpoint.
func (t *adminSession) Ending() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.closed != nil
}

// adminSession opens a session and its channel for a user. The caller must End the session. Errors
// are those of package api.
func (c *Cluster) adminSession(ctx context.Context, user, vhost string) (*adminSession, error) {
	return c.adminSessionAs(ctx, user, vhost, adminSessionName)
}

// adminSessionAs is adminSession with a connection name, which must begin with adminSessionName.
func (c *Cluster) adminSessionAs(ctx context.Context, user, vhost, name string) (*adminSession, error) {
	t, err := c.begin(ctx, attachOf(ctx, user, vhost, name))
	if err != nil {
		return nil, err
	}
	if err := t.awaitChannel(ctx); err != nil {
		t.End()
		return nil, err
	}
	return t, nil
}

func attachOf(ctx context.Context, user, vhost, name string) session.Attach {
	return session.Attach{Vhost: vhost, User: user, Connection: name, Own: api.IsLocal(ctx), Lease: auth.NewLease(auth.FromContext(ctx))}
}

// trusted opens an admin session without permission checks, for an administrator's import into any
// vhost.
func (c *Cluster) trusted(ctx context.Context, user, vhost string) (*adminSession, error) {
	a := session.Attach{Vhost: vhost, User: user, Connection: adminSessionName, Own: true}
	if who := auth.FromContext(ctx); who != nil {
		// The session gets the caller's identity only so that it is not attributed to a local user of the
		// same name. That identity is never revoked, because an import may replace the login rules that
		// admitted its caller.
		a.Lease = auth.NewLease(&auth.Identity{User: who.User, Owner: who.Owner, Grants: who.Grants})
	}
	return c.begin(ctx, a)
}

// begin attaches a session. The opening of its channel shares a log entry with the first command, and a refusal
// of the channel is that command's error.
func (c *Cluster) begin(ctx context.Context, a session.Attach) (*adminSession, error) {
	if err := cmp.Or(c.groups.ReadOnly(), c.Err()); err != nil {
		return nil, err
	}
	a.Group = c.fragment
	// The wait for a vhost's fragments is shorter than the request timeout, so that the caller gets
	// the error that names the unavailable fragment.
	a.TopologyWait = controlTimeout * 4 / 5
	t, fragmented := &adminSession{wake: task.NewSignal(), opening: true}, false
	a.InFragment = func(uint64) { fragmented = true }
	s, err := c.broker.Attach(ctx, a, t)
	if err != nil {
		return nil, refusal(err)
	}
	t.Session = s
	t.Do(&entry.ChannelOpen{Ref: adminRef()})
	if fragmented { // a change of all fragments would not notice a refused channel
		if err := t.awaitChannel(ctx); err != nil {
			s.End()
			return nil, err
		}
	}
	return t, nil
}

// awaitChannel returns once the session's channel is open.
func (t *adminSession) awaitChannel(ctx context.Context) (err error) {
	if t.opening {
		t.opening = false
		_, err = t.answer(ctx)
	}
	return err
}

// adminRef addresses a command to the admin session's channel. The session adds its own id.
func adminRef() entry.Ref { return entry.Ref{Channel: adminChannel} }

// do submits a command that has exactly one reply, and returns that reply.
func (t *adminSession) do(ctx context.Context, cmd entry.Addressed) (session.Event, error) {
	t.Do(cmd)
	return t.answer(ctx)
}

// answer submits the buffered commands, and waits for the next event.
func (t *adminSession) answer(ctx context.Context) (session.Event, error) {
	if err := t.awaitChannel(ctx); err != nil {
		return session.Event{}, err
	}
	if err := t.Flush(); err != nil {
		return session.Event{}, api.Unavailable{Err: err}
	}
	for {
		if e, err, ok := t.next(); ok {
			return e, err
		}
		select {
		case <-t.wake:
		case <-ctx.Done():
			return session.Event{}, api.Unavailable{Err: errors.New("timeout: the change may still be applied, so check before retrying")}
		}
	}
}

// next removes and returns the oldest event; ok is false if there is none yet. A refusal or the end
// of the session is returned as an error.
func (t *adminSession) next() (e session.Event, err error, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case len(t.events) > 0:
		e = t.events[0]
		t.events = t.events[1:]
		if e.Kind == core.EffectRefused {
			err = refusal(&session.Error{Code: e.Code, Text: e.Text})
		}
		return e, err, true
	case t.closed != nil:
		return e, refusal(t.closed), true
	}
	return e, nil, false
}

// run submits a command on behalf of a user, and returns once this node has applied it. The
// function command builds it after the session has opened, and so reads a state at least as new as
// the call. Errors: NotFound, Forbidden, Unavailable, or another refusal of the state machine.
func (c *Cluster) run(ctx context.Context, user, vhost string, command func() (entry.Addressed, error)) error {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	t, err := c.begin(ctx, attachOf(ctx, user, vhost, adminSessionName))
	if err != nil {
		return err
	}
	defer t.EndLater()
	cmd, err := command()
	if err := cmp.Or(c.Err(), err); err != nil {
		return cmp.Or(t.awaitChannel(ctx), err) // a synchronous standby then has the state that command has read
	}
	_, err = t.do(ctx, cmd)
	return err
}

// refusal converts a session's error to the api error that selects the HTTP status.
func refusal(err error) error {
	var e *session.Error
	if !errors.As(err, &e) {
		return api.Unavailable{Err: err}
	}
	if e.Credential {
		return api.Forbidden{Err: e}
	}
	switch e.Code {
	case core.CodeNotFound:
		return api.NotFound{Err: e}
	case core.CodeAccessRefused, core.CodeNotAllowed:
		return api.Forbidden{Err: e}
	case core.CodeConnectionForced, core.CodeInternalError:
		return api.Unavailable{Err: e}
	}
	return e
}
