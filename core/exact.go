package core

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// An exact session behaves like an anonymous one while it has a connection. When it loses the connection, it
// is frozen instead of parked: everything stays as it is, and only deliveries pause. amqp/sidecar/DESIGN.md
// describes the whole mechanism.

// EffectAdvanced answers an entry.Advance, whose Progress is in Record. Loc has the entry's index, and Tag
// the number of the session's last effect after that entry. Active is set if the whole submit is applied, and
// the node may answer requests without the log. In a group that waits for a standby, a leased session gets a
// Count of 1 instead: the node may then answer the requests that depend on nothing that the standby lacks.
const EffectAdvanced EffectKind = 131

// NoNode is the result of View.Occupant for an exact session without a connection.
const NoNode = math.MaxUint64

// abandonedWait replaces the expiry of an exact session if a healthy node has seen its client's side end the
// connection, in milliseconds.
const abandonedWait = 5000

// exactLease is how long a leased session holds its deliveries after the loss of its node, in milliseconds.
const exactLease = 30_000

func (s *session) exact() bool { return s.transcript != nil }

// tunnelsLink reports whether the channel is that of a receiving link of AMQP 1.0 in a sidecar.
func (h *channel) tunnelsLink() bool { return h.session.leased() && h.Granted > 0 }

// parks reports whether the session is a named one whose client reopens its channels after a reconnect.
func (s *session) parks() bool { return s.named() && !isExactKey(s.Key) }

func isExactKey(key string) bool { return strings.HasPrefix(key, entry.ExactPrefix) }

// exactChannel is the state that a node keeps for the channel of any other session.
type exactChannel struct {
	Answered  uint64 // the publishes that were confirmed or nacked
	LastQueue string // the queue that was declared last
	KeptParts uint32 // the first of Parts, which its client does not resend
	Closed    bool   // its client has closed it, and it only keeps no-ack deliveries until their receipt
	Spoilt    bool   // a resent command of its open transaction was refused, so that takes no further publish
}

func (h *channel) noteDeclared(cx *context, name string) {
	if h.session.exact() && h.LastQueue != name {
		h.LastQueue = name
		cx.touch(h)
	}
}

// applyExact applies a command of an exact session, and reports false for any other.
func (m *Machine) applyExact(cmd entry.Command) bool {
	switch x := cmd.(type) {
	case *entry.AttachExact:
		if m.has(feature.ExactResume) {
			m.applyAttachExact(&entry.AttachLeased{AttachExact: *x}, false)
		}
	case *entry.AttachLeased:
		if m.has(feature.LeasedSessions) {
			m.applyAttachExact(x, true)
		}
	case *entry.Advance:
		m.applyAdvance(x)
	case *entry.Echo:
		m.applyEcho(x)
	case *entry.LeaseUpdate:
		m.applyLeaseUpdate(x)
	case *entry.Redo:
		m.applyRedo(x)
	case *entry.Reinstate:
		m.applyReinstate(x)
	case *entry.KeepPieces:
		m.applyKeepPieces(x)
	default:
		return false
	}
	return true
}

// applyAttachExact creates or resumes an exact session. leased applies only to a new one.
func (m *Machine) applyAttachExact(x *entry.AttachLeased, leased bool) {
	if !isExactKey(x.Key) || isExactKey(x.Name) || strings.HasPrefix(x.Name, entry.SubscriberPrefix) {
		return
	}
	v := m.vhostToAttach(&x.Attach)
	if v == nil {
		return
	}
	s, named := v.findExact(x)
	if code, text := m.validateExact(s, &x.AttachExact); code != CodeOK {
		m.refuseAttach(&x.Attach, code, text)
		return
	}
	var c client
	if leased {
		c = client{ClientID: x.ClientID, Sole: x.Sole, Parent: x.Parent}
	}
	if v.clientIDTaken(c, cmp.Or(s, named)) {
		m.refuseAttach(&x.Attach, CodePreconditionFailed, v.clientIDText())
		return
	}
	if s != nil {
		m.thaw(s, &x.AttachExact)
	} else if s = m.createExact(v, named, x); s != nil {
		s.Stub = x.Stub
		s.transcript.Leased = leased
		s.transcript.Generation = x.Generation
		s.transcript.noteFork(&m.context)
	} else {
		return
	}
	t := s.transcript
	t.Attempt = x.Attempt
	t.Submits = 0
	m.touch(t)
	received := t.shared(&x.AttachExact)
	resumption := m.encodeResumption(s, received, x.Generation < m.header.Generation)
	m.finishAttach(s, c, x.Request).Record = resumption
	from := len(m.unsealed)
	t.resendEffects(&m.context, received)
	m.noteWrittenAtResume(s, m.unsealed[from:])
	s.continueConsumers(&m.context)
}

// createExact creates an exact session, and returns nil after a refusal. named is the session that has the
// requested name, or nil.
func (m *Machine) createExact(v *vhost, named *session, x *entry.AttachLeased) *session {
	lost := x.HasAllInput && v.lostSession(&m.context, &x.AttachExact)
	resumes := x.Session != 0
	inUse := named != nil && named.attached()
	switch {
	case x.Name == "":
	case resumes && !lost && inUse:
		m.refuseTaken(named, x)
		return nil
	case !resumes:
		return m.createNamedExact(v, x)
	case lost && !(x.Gone && inUse): // the input of a closed connection must not disconnect its successor
		x.Expect = entry.ExpectAny
		return m.createNamedExact(v, x)
	}
	if x.Name != "" { // the session gets no name, and so none of a name's options
		x.Process = ""
		x.KeepOnClose = false
		x.SessionsMax = 0
	}
	if lost {
		x.Expect = entry.ExpectAny
	}
	if x.Generation == m.header.Generation && x.Received > 0 {
		x.Expect = entry.ExpectResume
	}
	if code, text := v.validateAttach(&m.context, nil, &x.AttachOwned); code != CodeOK {
		m.refuseAttach(&x.Attach, code, text)
		return nil
	}
	return m.newSession(v, nil, &x.AttachOwned)
}

// validateExact returns the refusal of an attach, or CodeOK. s may be nil.
func (m *Machine) validateExact(s *session, x *entry.AttachExact) (Code, string) {
	if newest := max(x.Generation, x.NewestGeneration); m.header.Generation < newest {
		const format = "this cluster has generation %d, but the client has seen %d: another cluster was promoted in its place"
		return CodeConnectionForced, fmt.Sprintf(format, m.header.Generation, newest)
	}
	if s == nil {
		return CodeOK, ""
	}
	t := s.transcript
	if x.Attempt <= t.Attempt {
		return CodeConnectionForced, "the client has made a newer attempt to resume the session"
	}
	t.noteFork(&m.context)
	m.sealTranscripts()
	if received := t.shared(x); received > t.Last || received < t.forgotten() || t.overflows() {
		return CodeNotFound, "the session cannot continue, because its history differs from the client's"
	}
	return CodeOK, ""
}

// freeze pauses the deliveries and timeouts of an exact session that loses its connection.
func (s *session) freeze(cx *context) {
	for _, h := range s.channels {
		for _, c := range h.consumers {
			c.queue.leave(c)
			cx.touch(c)
		}
		cx.touch(h)
	}
}

func (h *channel) awaitsResume() bool { return h.session.exact() && !h.session.attached() }

// thaw gives an exact session a new connection.
func (m *Machine) thaw(s *session, x *entry.AttachExact) {
	if s.attached() {
		s.tellTaken(&m.context)
		s.counters().SessionsClosed++
	} else {
		s.countDetached(-1)
	}
	m.counts.Resumed++
	if s.leased() {
		m.renewLease(s, &x.Attach)
	}
	s.Epoch = max(s.Epoch, m.header.Generation<<epochCounterBits)
	m.connect(s, &x.Attach)
	if s.parks() {
		s.continueEpoch(&m.context)
	} else {
		s.State = StateResumed
	}
	for _, h := range s.channels {
		h.dropResentParts(&m.context)
		if len(h.Runs) > 0 && !s.parks() { // an outage does not count toward the acknowledgement timeout
			h.Runs = []run{{Tag: h.Runs[0].Tag, Stamp: m.header.Stamp, Epoch: s.Epoch}}
		}
		m.touch(h)
	}
}

// noteWrittenAtResume replaces the entry.Written commands that the former connection may have lost. It stops
// before a channel's first no-ack delivery among resent, which returns to its queue if the node cannot read it.
func (m *Machine) noteWrittenAtResume(s *session, resent []Effect) {
	firstUnsent := map[uint16]uint64{}
	for i := range resent {
		e := &resent[i]
		if (e.Kind == EffectDelivered || e.Kind == EffectGot) && e.NoAck && firstUnsent[e.Channel] == 0 {
			firstUnsent[e.Channel] = e.Tag
		}
	}
	for _, h := range s.channels {
		last := h.LastTag
		if tag := firstUnsent[h.Number]; tag != 0 {
			last = min(last, tag-1)
		}
		if !h.Dead {
			m.noteWritten(h, last)
		}
	}
}

// continueConsumers restarts the deliveries to a resumed session.
func (s *session) continueConsumers(cx *context) {
	for _, h := range s.channels {
		if h.Dead {
			continue
		}
		h.regainAll(cx)
		for _, c := range h.consumers {
			if c.queue.stream != nil && !c.Claim {
				c.beginReading(cx).Resent = true
				c.reviewTurn(cx)
			}
		}
	}
}

func (m *Machine) applyAdvance(x *entry.Advance) {
	s := m.sessionOf(&x.Ref)
	if s == nil || !s.exact() {
		return
	}
	t := s.transcript
	if x.Number != t.Submits+1 { // a fence or a move has ignored a submit, so the later ones must be ignored too
		m.disconnect(s, "the vhost has ignored some of the connection's commands")
		s.Epoch++
		m.touch(s)
		return
	}
	stalled := t.stalls()
	t.Submits = x.Number
	t.Progress = clone(x.Progress)
	t.Recovering = x.Recovering
	t.Again = false
	t.Closed = false
	generation, _ := EpochParts(s.Epoch)
	t.Forks = slices.DeleteFunc(t.Forks, func(f fork) bool { return f.Generation <= generation })
	m.touch(t)
	if t.Leased {
		m.noteReceived(s, x.Received)
	}
	if !t.overflows() {
		t.forgetEffects(&m.context, x.Received)
	}
	s.emit(&m.context, EffectAdvanced, 0).Record = t.Progress
	s.continueAfterStall(&m.context, stalled)
}

// continueAfterStall restarts the deliveries to a session whose transcript had stalled them, if it no longer does.
func (s *session) continueAfterStall(cx *context, stalled bool) {
	if stalled && !s.transcript.stalls() {
		cx.steps += len(s.channels) * stepsVisit
		for _, h := range s.channels {
			h.regainAll(cx)
		}
	}
}

func (m *Machine) applyEcho(x *entry.Echo) {
	s := m.sessionOf(&x.Ref)
	if s == nil || !s.exact() || s.Failed || (x.Channel != 0 && m.channelOf(&x.Ref) == nil) {
		return
	}
	e := s.emit(&m.context, EffectStatus, x.Channel)
	e.Command = entry.KindEcho
	e.Text = x.Data
	if x.Channel != 0 && s.parks() { // only the state machine knows the name of such a session's server-named queue
		e.Name = s.channel(x.Channel).LastQueue
	}
	if x.Status {
		m.steps += (len(s.channels) + int(min(s.flying, statusTagsMax+s.noAck))) * 2 * stepsVisit
		e.Status = s.status()
	}
}

// outlivesConnection reports whether a deferred command is applied even after its connection has ended. The
// client of an exact session does not resend such a command. x may be nil.
func (m *Machine) outlivesConnection(x *deferredCommand) bool {
	if x == nil {
		return false
	}
	s := m.session[x.Session]
	if s == nil || !s.exact() {
		return false
	}
	switch entry.Kind(x.Command[0]) {
	case entry.KindAttachExact, entry.KindAttachLeased:
		return false
	case entry.KindAttach, entry.KindAttachClient, entry.KindAttachOwned, entry.KindAttachWill:
		return !s.parks()
	}
	return true
}

// ignoresRefusal reports whether a channel stays open after a refusal, so that it can recover the lost
// publishes that follow. A transaction must still fail as a whole.
func (h *channel) ignoresRefusal(kind entry.Kind) bool {
	s := h.session
	settles := kind == entry.KindSettle && s.leased()
	ofTransaction := h.Tx && (kind == entry.KindPublish || kind == entry.KindTxCommit || settles)
	return s.recovers(kind) && !ofTransaction && kind != entry.KindNone && kind != entry.KindFragment
}

// answersEarly reports whether the node of an exact session may answer its requests without the log.
func (m *Machine) answersEarly(s *session) bool { return s.upToDate() && !m.waitsForStandby() }

// upToDate reports whether all of the session's commands in the log are applied, and none has failed it.
func (s *session) upToDate() bool { return !s.Failed && len(s.vhost.deferred) == 0 }
