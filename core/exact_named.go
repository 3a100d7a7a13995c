package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A named session is exact for as long as one connection of its application lasts. When that connection ends, or
// another takes the session over, it loses its transcript, and is parked like any named session.

// findExact returns the session that an attach resumes, and else the named session that it asks for. Both may be nil.
func (v *vhost) findExact(x *entry.AttachLeased) (own, named *session) {
	user := principal(x.User, x.Owner)
	if own = v.byKey[sessionKey{user, x.Key}]; own != nil || x.Name == "" {
		return own, nil
	}
	named = v.byKey[sessionKey{user, x.Name}]
	if named != nil && named.exact() && named.transcript.ExactKey == x.Key {
		return named, nil
	}
	return nil, named
}

// Stub returns entry.AttachLeased.Stub of the session that x would resume, or "".
func (m *View) Stub(x *entry.AttachLeased) string {
	if v := m.vhost[x.Vhost]; v != nil && isExactKey(x.Key) {
		if s, _ := v.findExact(x); s != nil {
			return s.Stub
		}
	}
	return ""
}

// createNamedExact attaches an application to its named session, and returns nil after a refusal.
func (m *Machine) createNamedExact(v *vhost, x *entry.AttachLeased) *session {
	cmd := entry.AttachWill{AttachOwned: x.AttachOwned}
	cmd.Key = x.Name
	s := m.admitAttach(v, &cmd, client{})
	if s == nil {
		return nil
	}
	// The number tells a promoted standby whether it has had this attach, as the id does for other sessions.
	m.header.Sessions++
	m.touch(&m.header)
	lease := leaseRow{ExactKey: x.Key, Number: m.header.Sessions, Group: m.group, Epoch: s.Epoch}
	s.setTranscript(transcriptRow{Session: s.ID, leaseRow: lease})
	return s
}

// refuseTaken refuses the resume of a named session that another connection has taken over.
func (m *Machine) refuseTaken(s *session, x *entry.AttachLeased) {
	if n := len(s.Takeovers); n > 0 && !x.Gone { // the replaced application is alive, so two compete for the session
		m.applyAnswered(&entry.Answered{Ref: entry.Ref{Session: s.ID, Epoch: s.Takeovers[n-1].Epoch}})
	}
	m.refuseAttach(&x.Attach, CodeNotFound, takenText)
}

// continueEpoch attributes all that a named session's last connection has done to its new one, because both are
// one connection for the application. Otherwise a multiple acknowledgement would cover the wrong deliveries.
func (s *session) continueEpoch(cx *context) {
	t := s.transcript
	renew := func(epoch *uint64) {
		cx.steps++
		if *epoch == t.Epoch {
			*epoch = s.Epoch
		}
	}
	for _, h := range s.channels {
		h.deriveEpochs()
		for i := range h.Runs {
			renew(&h.Runs[i].Epoch)
			h.Runs[i].Stamp = cx.header.Stamp
		}
		if h.Resumed {
			s.Adopt = cx.header.Stamp + adoptWait
		}
	}
	for _, q := range s.generated {
		renew(&q.Claimed)
		cx.touch(q)
	}
	for i := range s.Bookmarks {
		renew(&s.Bookmarks[i].Epoch)
	}
	t.Epoch = s.Epoch
}

// endExactness makes a named exact session an ordinary one with parked channels.
func (m *Machine) endExactness(s *session) {
	t := s.transcript
	m.parkAll(s, false)
	m.sealTranscripts()
	t.end(&m.context)
	s.transcript = nil
	s.Stub = ""
	s.lastEffect = 0
	m.touch(s)
	if t.Promoted || t.Recovering { // the application may have tags that this cluster would otherwise assign again
		s.jumpTags(&m.context)
	}
	if !s.attached() {
		s.Epoch = max(s.Epoch, m.header.Generation<<epochCounterBits)
	}
}

// closeNamedExact is closeCleanly for a named exact session. A sidecar also closes the connection of an application
// that has crashed, and that application must find its session again.
func (m *Machine) closeNamedExact(s *session, ifKept, otherwise ending) {
	if s.Expiry == 0 || (s.transcript.Clean && !s.KeepOnClose) {
		m.endAsAsked(s, otherwise)
		return
	}
	m.endExactness(s)
	if s.attached() { // a deferred close can outlive its connection
		m.detach(s, ifKept)
	}
}

// originRow describes the group from which a vhost has last moved, as of that move. A client may still know
// its ended session by an id of that group.
type originRow struct {
	Group                           uint64
	Generation, Sessions, Inherited uint64 // as in headerRow
}

func (r *originRow) code(c *codec.Coder) {
	c.U64(&r.Group)
	c.U64(&r.Generation)
	c.U64(&r.Sessions)
	c.U64(&r.Inherited)
}

func (g *groupWide) asOrigin() originRow {
	if !g.has(feature.ExactResume) {
		return originRow{}
	}
	return originRow{g.group, g.header.Generation, g.header.Sessions, g.header.Inherited}
}

// hadSession reports whether the group's history includes the session that a client wants to resume.
func (r originRow) hadSession(x *entry.AttachExact) bool {
	last := r.Sessions
	if x.Generation < r.Generation {
		last = r.Inherited
	}
	return x.Group == r.Group && x.Session <= last
}

// lostSession reports whether a session is missing because of a promotion, and not because it has ended.
func (v *vhost) lostSession(cx *context, x *entry.AttachExact) bool {
	endedBeforeMove := v.Origin != originRow{} && v.Origin.hadSession(x)
	return x.Generation < cx.header.Generation && !cx.asOrigin().hadSession(x) && !endedBeforeMove
}
