package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// applyAttach opens a session for a connection. Without a key the session is anonymous and ends
// with the connection. With a key it resumes the named session, or creates it.
func (m *Machine) applyAttach(full *entry.AttachOwned) {
	m.applyAttachWill(&entry.AttachWill{AttachOwned: *full})
}

// applyAttachWill is applyAttach for a connection that may have a will.
func (m *Machine) applyAttachWill(cmd *entry.AttachWill) {
	c := client{ClientID: cmd.ClientID, Sole: cmd.Sole, Parent: cmd.Parent}
	v := m.vhostToAttach(&cmd.Attach)
	if v == nil || isExactKey(cmd.Key) {
		return
	}
	if s := m.admitAttach(v, cmd, c); s != nil {
		m.finishAttach(s, c, cmd.Request)
	}
}

// admitAttach resumes or creates the session of an attach, and returns nil after a refusal.
func (m *Machine) admitAttach(v *vhost, cmd *entry.AttachWill, c client) *session {
	full := &cmd.AttachOwned
	x := &full.Attach
	var s *session
	if x.Key != "" {
		s = v.byKey[sessionKey{principal(x.User, full.Owner), x.Key}]
	}
	if code, text := v.validateAttach(&m.context, s, full); code != CodeOK {
		m.noteRefusal(s, x, code)
		m.refuseAttach(x, code, text)
		return nil
	}
	if text := m.checkAttachQuotas(v, s, cmd); text != "" {
		m.refuseAttach(x, m.quotaCode(x), text)
		return nil
	}
	if v.clientIDTaken(c, s) {
		m.refuseAttach(x, CodePreconditionFailed, v.clientIDText())
		return nil
	}
	if s != nil && s.exact() {
		m.returnNoAck(s)
		m.endExactness(s)
	}
	if !s.resumedBy(x) {
		s = m.newSession(v, s, full)
		if s != nil && s.parks() && x.Expect == entry.ExpectNew {
			s.forgetPositions(&m.context)
		}
		return s
	}
	m.resume(s, full)
	return s
}

// vhostToAttach returns the vhost of an attach, or nil if the attach is refused or ignored.
func (m *Machine) vhostToAttach(x *entry.Attach) *vhost {
	if m.batch.Incarnation == 0 {
		return nil // only a registered node can hold a session
	}
	v := m.vhost[x.Vhost]
	if v == nil || (x.VhostID != "" && v.ID != x.VhostID) {
		m.refuseAttach(x, CodeNotAllowed, m.missingText(x))
		return nil
	}
	if v.suspended() {
		m.refuseAttach(x, CodeConnectionForced, MovingReason(v.Name))
		return nil
	}
	m.payer = v
	return v
}

// finishAttach records a session's new connection, and returns the EffectAttached if it is collected.
func (m *Machine) finishAttach(s *session, c client, request uint64) *Effect {
	s.Protocol = 0
	s.setClient(c)
	m.counts.Attached++
	s.counters().SessionsOpened++
	m.touch(s)
	e := s.emit(&m.context, EffectAttached, 0)
	if e != nil {
		e.Request = request
		e.State = s.State
		e.Count = s.Released
		e.Messages = uint32(s.flying - s.reserved)
		e.Name = s.Address
	}
	return e
}

// resumedBy reports whether an attach with the session's key continues the session. s may be nil.
func (s *session) resumedBy(x *entry.Attach) bool {
	return s != nil && x.Expect != entry.ExpectNew && s.resumable()
}

// quotaCode returns the code with which an attach is refused at a limit of its user. Only the clients
// of subscriber sessions have a code of their own for that.
func (g *groupWide) quotaCode(x *entry.Attach) Code {
	if strings.HasPrefix(x.Key, entry.SubscriberPrefix) && g.has(feature.UserQuotas) {
		return CodeResourceError
	}
	return CodeNotAllowed
}

// validateAttach returns the refusal of an attach, or CodeOK. s is the session with its key, or
// nil.
func (v *vhost) validateAttach(cx *context, s *session, x *entry.AttachOwned) (Code, string) {
	switch {
	case len(x.Key) > keyBytesMax || len(x.Process) > keyBytesMax || len(x.Address) > keyBytesMax:
		return CodeNotAllowed, fmt.Sprintf("session id or incarnation is longer than %d bytes", keyBytesMax)
	case s != nil && s.locked():
		return CodeResourceLocked, contendedText
	case s != nil && x.Process != "" && slices.Contains(s.Former, processDigest(x.Process)):
		return CodeConnectionForced, "session taken over by a newer incarnation of the client"
	case s != nil, x.Connection == ReportsConnection && x.User == "" && cx.has(feature.BrokerReports):
		return CodeOK, ""
	case v.subscribers[x.Key] != nil:
		return CodeResourceLocked, "a session of another user has this client id: use another id, or have that session closed"
	case x.Key != "" && x.Expect == entry.ExpectResume:
		return CodeNotFound, "session not found: it has expired or never existed"
	case x.Key != "" && x.SessionsMax > 0 && v.namedOf[principal(x.User, x.Owner)] >= x.SessionsMax:
		return cx.quotaCode(&x.Attach), fmt.Sprintf("access to vhost '%s' refused for user '%s': session limit (%d) is reached",
			v.Name, x.User, x.SessionsMax)
	}
	if text := v.checkConnectionLimit(x.User); text != "" && !(isMigration(x.Connection) && cx.has(feature.UnlimitedMigrations)) {
		return CodeNotAllowed, text
	}
	return CodeOK, ""
}

func (m *Machine) refuseAttach(x *entry.Attach, code Code, text string) {
	if m.fx.collects(m.batch.Node) {
		m.fx.List = append(m.fx.List, Effect{Kind: EffectRefused, Command: entry.KindAttach, Code: code,
			Text: text, Request: x.Request, Node: m.batch.Node})
	}
}

func (m *Machine) applyDetach(x *entry.Detach) {
	s := m.sessionOf(&x.Ref)
	if s == nil {
		return
	}
	m.returnBestEffort(s)
	if s.mayHaveGivenUp() && s.flying > s.noAck {
		m.detach(s, drained)
	} else {
		m.detach(s, lost)
	}
}

func (s *session) endsWithAttachment() bool {
	return !s.named() || (s.Expiry == 0 && !s.leased() && s.lockedOutUntil() <= s.vhost.header.Stamp)
}

// detach handles the loss of a session's connection. A named session keeps its deliveries and
// consumers until it expires. Any other session ends.
func (m *Machine) detach(s *session, how ending) {
	if s.exact() && !s.attached() { // the command has outlived its connection
		return
	}
	s.endWait(&m.context)
	how = s.unlessDrained(how)
	if how >= crashed {
		s.awaitConsumers(&m.context)
	}
	if s.endsWithAttachment() {
		m.endWithConnection(s, how)
		return
	}
	if s.exact() {
		s.freeze(&m.context)
	} else {
		m.parkAll(s, false)
	}
	s.startWill(&m.context)
	s.setClient(client{})
	s.counters().SessionsClosed++
	s.setNode(0)
	s.Incarnation = 0
	s.startExpiry(m.header.Stamp)
	s.Adopt = 0
	s.Crashed = how >= crashed && m.has(feature.AutoDeleteSurvivesCrash)
	s.countDetached(1)
	m.touch(s)
}

func (m *Machine) applyEnd(x *entry.End) {
	if s := m.sessionOf(&x.Ref); s != nil {
		m.returnBestEffort(s)
		m.closeCleanly(s, lost, closed)
	}
}

// closeCleanly answers an End. It detaches a session that outlives a clean close, and ends any other.
func (m *Machine) closeCleanly(s *session, ifKept, otherwise ending) {
	if e := s.emit(&m.context, EffectReply, 0); e != nil {
		e.Command = entry.KindEnd
	}
	if s.exact() && s.parks() {
		m.closeNamedExact(s, ifKept, otherwise)
		return
	}
	if s.named() && s.KeepOnClose && s.Expiry > 0 {
		m.detach(s, ifKept)
		return
	}
	m.endAsAsked(s, otherwise)
}

// endAsAsked ends a session that its client does not want to keep.
func (m *Machine) endAsAsked(s *session, how ending) {
	for i := 0; i < len(s.channels) && s.vhost.namedReaders > 0; i++ {
		s.channels[i].endReaders(&m.context)
	}
	m.endWithConnection(s, how)
}

// endWithConnection ends a session because its connection has ended.
func (m *Machine) endWithConnection(s *session, how ending) {
	if m.observer != nil {
		m.observer.disconnected(s, how)
	}
	m.endSession(s, how)
}

func (m *Machine) applySessionClose(x *entry.SessionClose) {
	s := m.session[x.Session]
	if s == nil || s.vhost.suspended() {
		return
	}
	s.tellClosed(&m.context, x.Text)
	if m.observer != nil {
		m.observer.closed(s, x.Text)
	}
	m.endSession(s, closed)
}

// tellClosed tells a session's connection, if it has one, that an operator has closed it.
func (s *session) tellClosed(cx *context, text string) {
	if !s.attached() {
		return
	}
	if e := s.emit(cx, EffectDetached, 0); e != nil {
		e.Command = entry.KindSessionClose
		e.Text = text
	}
}

// end closes a session's channels, deletes its exclusive queues and removes the session.
func (m *Machine) end(s *session, how ending) {
	invariant.Check(!s.gone && m.session[s.ID] == s, "a session ends twice")
	s.endWait(&m.context)
	m.steps += stepsObject
	m.closeChannels(s, how, false)
	m.forgetPublishes(s)
	s.endSubscriber(&m.context)
	if s.attached() {
		s.counters().SessionsClosed++
	}
	exclusive := s.exclusive
	s.exclusive = nil
	for _, q := range slices.Backward(exclusive) {
		m.dissolveQueue(q)
	}
	s.vhost.unlistQueues(&m.context, exclusive)
	for len(s.generated) > 0 {
		m.unnamed(s.generated[len(s.generated)-1])
	}
	v := s.vhost
	s.setClient(client{})
	delete(m.session, s.ID)
	if s.reports() {
		v.reporting--
	}
	s.countMigrating(-1)
	if s.named() {
		if key := (sessionKey{s.principal(), s.Key}); v.byKey[key] == s { // else a new session has replaced s
			delete(v.byKey, key)
		}
		if !s.attached() {
			s.countDetached(-1)
		}
		if s.exact() {
			s.transcript.end(&m.context)
		}
		if s.parks() {
			s.countNamed(-1)
			s.indexNamesake(-1)
		}
	}
	if m.lastUsed == s {
		m.lastUsed = nil
	}
	s.gone = true
	m.touch(s)
	m.sessions.tidy()
	v.sessions.tidy()
}

// closeChannels removes a session's channels. keep is as for release, and those channels stay that keep a delivery.
func (m *Machine) closeChannels(s *session, how ending, keep bool) {
	var kept []*channel
	for _, h := range s.channels {
		m.release(h, how, keep)
		if h.flight.Len() > 0 {
			h.Dead = true
			kept = append(kept, h)
			continue
		}
		s.counters().ChannelsClosed++
		h.gone = true
		m.touch(h)
	}
	s.channels = kept
	s.lastUsed = nil
}

// attaching is any of the commands that attach a session.
type attaching interface{ Plain() *entry.Attach }

// missingText returns the refusal for a client whose vhost does not serve in this group.
func (m *Machine) missingText(x *entry.Attach) string {
	if m.restoringByID(x.VhostID) != nil {
		return "vhost " + x.Vhost + " is incomplete, because its restore from a backup has not finished"
	}
	return "vhost " + x.Vhost + " not found"
}
