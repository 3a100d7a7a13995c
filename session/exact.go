package session

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

const (
	// exactExpirySeconds is how long an exact session waits for its client after the loss of a node or a site.
	// Time without a leader does not count.
	exactExpirySeconds = 30
	// exactAdmitWait replaces a standby's wait for its promotion, because this client knows other nodes.
	exactAdmitWait = 50 * time.Millisecond
)

// Exact requests an exact session (entry.ExactPrefix), and has the result. amqp/sidecar/DESIGN.md describes
// such sessions. Its methods are command methods of the session.
type Exact struct {
	ID      string
	Resumes bool // the session must exist
	// Command has the fields that entry.AttachExact adds to an attach. NewestGeneration counts only if VhostID is
	// that of the vhost.
	Command entry.AttachExact
	// Advance is called before each submit. It may encode further commands. It returns the first command of
	// the submit, or nil if the client has sent nothing new.
	Advance func() *entry.Advance

	// A successful attach sets either Unprotected, the reason why the client got another kind of session, or
	// the other fields.
	Unprotected string
	Resumption  *core.Resumption
	VhostID     string
	Generation  uint64

	session *Session
	submits uint64
	exactEarly
}

// admit calls Options.Admit.
func (b *Broker) admit(ctx context.Context, a *Attach) error {
	if a.Exact != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, exactAdmitWait)
		defer cancel()
	}
	return b.o.Admit(ctx)
}

// chooseExact makes s an exact session if the client asks for one and can have it.
func (b *Broker) chooseExact(ctx context.Context, a Attach, s *Session) error {
	x := a.Exact
	if x == nil {
		return nil
	}
	if err := printable("the id of an exact session", x.ID, 1, SessionIDMax); err != nil {
		return &Error{Code: core.CodeNotAllowed, Text: err.Error()}
	}
	own, err := ParseRequest(a.Properties, "", NoPolicy)
	switch {
	case err != nil || own.Key != "":
		x.Unprotected = "the application asks for a named session of its own"
	case s.fragments != nil:
		x.Unprotected = "the vhost has several fragments"
	default:
		err := b.awaitLevel(ctx, s.home.Group, uint64(feature.ExactResume))
		if err != nil && (x.Resumes || ctx.Err() != nil) {
			return err
		}
		if err != nil {
			x.Unprotected = "the cluster's upgrade is not finalized"
		}
	}
	if x.Unprotected == "" {
		s.exact = x
		x.session = s
	} else if x.Resumes {
		return &Error{Code: core.CodeNotFound, Text: "the session cannot continue: " + x.Unprotected}
	}
	return nil
}

// attach creates or resumes the session in the state machine, and checks what it holds against the user's
// present permissions and limits.
func (x *Exact) attach(ctx context.Context) error {
	s, cmd := x.session, &x.Command
	if cmd.VhostID != s.home.ID {
		cmd.NewestGeneration = 0
	}
	cmd.Owner = s.owner()
	cmd.Attach = entry.Attach{
		Vhost: s.vhost, VhostID: s.home.ID, User: s.user, Connection: s.connection,
		Key: entry.ExactPrefix + x.ID, Expiry: exactExpirySeconds,
	}
	if x.Resumes {
		cmd.Expect = entry.ExpectResume
	}
	if err := s.group.attach(ctx, &cmd.AttachOwned, s); err != nil {
		return err
	}
	x.VhostID = s.home.ID
	x.Generation, _ = core.EpochParts(s.epoch)
	why := s.excluded()
	for i := 0; why == nil && i < len(x.Resumption.Channels); i++ {
		why = x.admitChannel(&x.Resumption.Channels[i])
	}
	if why != nil {
		s.End()
		return why
	}
	return nil
}

// admitChannel passes a resumed channel and its consumers through the guard.
func (x *Exact) admitChannel(h *core.ResumedChannel) *Error {
	s := x.session
	x.setUse(h.Number, channelOpen|channelBusy|channelLimited)
	if s.access == nil {
		return nil
	}
	s.countChannel(h.Number, used{-1, -1}) // a limit applies only when a channel is opened
	for _, c := range h.Consumers {
		if text := s.authorizeConsumer(&entry.Consume{Ref: entry.Ref{Channel: h.Number}, Queue: c.Queue, Tag: c.Tag}); text != "" {
			s.reportDenial(text)
			return &Error{Code: core.CodeAccessRefused, Text: text}
		}
	}
	if guard, ok := s.reports.(ReportsGuard); ok && guard.Guards(s.home.Group) {
		s.add(&entry.Bar{Ref: entry.Ref{Channel: h.Number}, Reports: uint8(Barred(guard, s.access, s.vhost)), Evict: true})
	}
	return nil
}

// beginSubmit puts the entry.Advance before the session's encoded commands.
func (x *Exact) beginSubmit() {
	cmd := x.Advance()
	if cmd == nil {
		return
	}
	s := x.session
	x.submits++
	cmd.Ref = s.ref(0)
	cmd.Number = x.submits
	s.buf = slices.Insert(s.buf, 0, entry.Append(nil, cmd)...)
	s.n++
}

// Full reports whether the endpoint should flush. An exact session never does so by itself, because only
// the endpoint knows where a frame's commands end.
func (x *Exact) Full() bool { return len(x.session.buf) >= flushBytes }

// Refuse closes a channel for an error that the endpoint has found.
func (x *Exact) Refuse(channel uint16, kind entry.Kind, why *Error) {
	x.session.add(&entry.Refuse{Ref: entry.Ref{Channel: channel}, Command: kind, Code: uint8(why.Code), Text: why.Text})
}

// Place returns the Raft group that has the session, and its id there.
func (x *Exact) Place() (group, id uint64) { return x.session.home.Group, x.session.id }

// Resumable reports whether a client with an exact session should continue elsewhere after this close or
// refusal, without telling its application.
func (e *Error) Resumable() bool {
	return e.Code == core.CodeConnectionForced && !e.Administrative && !e.Credential
}
