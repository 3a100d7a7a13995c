package session

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/ticket"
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

	// Reauthorized is called, from any goroutine, after the user's rights may have changed. It may be nil.
	Reauthorized func()

	// Name and Gone are as in entry.AttachLeased. A new session gets its Name from the client's properties and the
	// policies, unless Anonymous is set.
	Gone, Anonymous bool
	Name            string
	Secret          string // of the session's Ticket
	Role            string // likewise; the endpoint has checked it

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
func (s *Session) chooseExact(a Attach) error {
	x := a.Exact
	if x == nil {
		return nil
	}
	if err := printable("the id of an exact session", x.ID, 1, SessionIDMax); err != nil {
		return &Error{Code: core.CodeNotAllowed, Text: err.Error()}
	}
	if s.fragments == nil {
		s.exact = x
		x.session = s
		return nil
	}
	x.Unprotected = "the vhost has several fragments"
	switch {
	case x.Resumes:
		return &Error{Code: core.CodeNotFound, Text: "the session cannot continue: " + x.Unprotected}
	case a.Client != nil: // a tunnel has no other kind of session, so its sidecar must forward the connection
		return &Error{Code: core.CodeNotImplemented, Text: x.Unprotected}
	}
	return nil
}

// attachExact attaches an exact session, which may have a name.
func (b *Broker) attachExact(ctx context.Context, a Attach, s *Session) error {
	x := s.exact
	x.Command.Owner = s.owner()
	x.Command.Attach = entry.Attach{Vhost: s.vhost, VhostID: s.home.ID, User: s.user, Connection: s.connection, Expiry: exactExpirySeconds}
	x.Command.Title = s.titleOf(&a)
	err := b.nameExact(a, s)
	if err == nil {
		x.Command.AttachClient = identify(a, x.Command.Attach)
		err = x.attach(ctx)
	}
	// A superseded process must not try again, although its refusal has the code of a temporary one.
	why, refused := errors.AsType[*Error](err)
	final := refused && (!why.Resumable() || strings.HasPrefix(why.Text, "session taken over"))
	return markNamed(err, final && x.Name != "")
}

// nameExact adds the named session that a client asks for, if any, to the attach of its exact session.
func (b *Broker) nameExact(a Attach, s *Session) error {
	x := s.exact
	if x.Anonymous || (x.Resumes && x.Name == "") {
		x.Name = ""
		return nil
	}
	cmd, err := b.attachCommand(a, s)
	switch {
	case err != nil:
		return err
	case !x.Resumes:
		x.Name = cmd.Key
	case cmd.Key != x.Name: // a policy has changed: the session continues, but the client cannot create it
		s.grant.Named = true
		x.Command.HasAllInput = false
		x.Command.Session = max(x.Command.Session, 1)
		return nil
	}
	if x.Name == "" {
		return nil
	}
	x.Command.Attach = cmd
	if !x.Resumes {
		if err := b.inherit(s, x.Name); err != nil {
			return err
		}
	}
	if x.Command.Unreadable, err = b.unreadable(s, x.Name); err != nil {
		return err
	}
	if why := s.checkAttachGrowth(&x.Command.AttachOwned, nil); why != nil {
		return why
	}
	return nil
}

// command returns the attach.
func (x *Exact) command() entry.Command {
	cmd := &entry.AttachLeased{AttachExact: x.Command, Name: x.Name, Gone: x.Gone}
	if s := x.session; s.external == nil {
		cmd.Stub = ticket.NewStub(x.Secret, x.Role, "", s.access.UserID())
	} else if who := s.external.lease.Identity(); who.Origin != nil && who.Expires.IsZero() {
		cmd.Stub = ticket.NewStub(x.Secret, x.Role, who.Origin.Backend(), who.Origin.Record())
	}
	return cmd
}

// Ticket returns the text with which the client can resume an attached session without a login.
func (x *Exact) Ticket() string {
	s := x.session
	return ticket.Ticket{
		Vhost: s.vhost, User: s.user, Owner: s.owner(), Name: x.Name, Session: x.ID, Secret: x.Secret, Role: x.Role,
	}.Encode()
}

// attach creates or resumes the session in the state machine, and checks what it holds against the user's
// present permissions and limits.
func (x *Exact) attach(ctx context.Context) error {
	s, cmd := x.session, &x.Command
	if cmd.VhostID != s.home.ID {
		cmd.NewestGeneration = 0
	}
	cmd.Key = entry.ExactPrefix + x.ID
	if x.Resumes {
		cmd.Expect = entry.ExpectResume
	}
	if err := s.group.attach(ctx, &cmd.AttachOwned, s); err != nil {
		return err
	}
	if !x.Resumption.Leased { // the stored state can still hold a session of entry.AttachExact
		s.End()
		return &Error{Code: core.CodeNotFound, Text: "the session began under version 1 of the exact resume, and cannot continue: connect again"}
	}
	if !x.Resumption.Named {
		s.grant.Named = false
		x.Name = ""
	}
	x.VhostID = s.home.ID
	x.Generation, _ = core.EpochParts(s.epoch)
	why := s.excluded()
	for i := 0; why == nil && i < len(x.Resumption.Channels); i++ {
		why = x.admitChannel(&x.Resumption.Channels[i])
	}
	if why == nil {
		return nil
	}
	if err := s.access.Remote().RecentFailure(); err != nil { // a silent authorization service has refused nothing
		s.Detach()
		return unavailable(err)
	}
	s.End()
	return why
}

// retriesAuthorization ends a resumed connection whose authorization service has just failed, and reports whether it has.
// The resume has lost the cached permissions, with which a direct connection would continue. Nothing more is
// submitted, so the client sends the same input again.
func (s *Session) retriesAuthorization() bool {
	if s.exact == nil || !s.exact.Resumes || s.access == nil {
		return false
	}
	err := s.access.Remote().RecentFailure()
	if err != nil && s.err == nil {
		s.err = unavailable(err)
	}
	return err != nil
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
	if s.reports != nil {
		s.add(&entry.Bar{Ref: entry.Ref{Channel: h.Number}, Reports: uint8(Barred(s.reports, s.access, s.vhost)), Evict: true})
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
