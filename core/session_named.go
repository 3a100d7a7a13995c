package core

import (
	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A named session outlives its connection. While it is detached its channels are parked: their
// deliveries, consumers and prefetch stay, and nothing new is assigned to them. The sessions of a
// machine are found by (vhost, user, owner, key).

// The time limits of named sessions, in milliseconds.
const (
	adoptWait      = 30_000 // after a resume, deliveries that no consumer adopts within this time are requeued
	takeoverWindow = 30_000
	contendedWait  = 30_000 // a session stays contended for this long after it has refused an attach
)

// Bounds of a named session.
const (
	keyBytesMax    = 1024    // of the key, the process and the address
	formerMax      = 256     // superseded client processes that are remembered and refused
	takeoversMax   = 8       // recent takeovers that are remembered
	takeoversStorm = 3       // this many takeovers of a live connection within takeoverWindow make a session contended
	gapTags        = 1 << 32 // how far delivery tags jump at a promotion
)

// terms holds the fields that only a named session has.
type terms struct {
	State        SessionState
	Process      string
	Former       []uint64 // digests of the client processes that a newer one has superseded
	Expiry       uint32   // seconds
	KeepInFlight bool
	KeepOnClose  bool
	Crashed      bool // the session is detached because its node crashed, or the broker ended its connection
	Address      string
	Left         int64 // stamp from which the expiry runs; 0 while attached, and from a promotion to the first leader
	Adopt        int64 // deadline for adopting the previous connection's consumers and deliveries; 0 for none
	Released     uint32
	Takeovers    []takeover
	Contended    int64  // the session cannot be taken over until this time
	Tags         uint64 // new channels start above this tag, because a former primary may have assigned lower ones
}

// takeover records an attachment that was ended by a newer connection.
type takeover struct {
	Epoch    uint64
	Stamp    int64
	Answered bool // the old connection turned out to be alive
}

func (t *terms) code(c *codec.Coder) {
	c.U8((*uint8)(&t.State))
	c.Text(&t.Process)
	c.U64s(&t.Former)
	c.U32(&t.Expiry)
	c.Bool(&t.KeepInFlight)
	c.Bool(&t.KeepOnClose)
	c.Text(&t.Address)
	c.I64(&t.Left)
	c.I64(&t.Adopt)
	c.U32(&t.Released)
	for i := range codec.Len(c, &t.Takeovers) {
		x := &t.Takeovers[i]
		c.U64(&x.Epoch)
		c.I64(&x.Stamp)
		c.Bool(&x.Answered)
	}
	c.I64(&t.Contended)
	c.U64(&t.Tags)
	if (c.Encoding && t.Crashed) || (!c.Encoding && len(c.Buf) > 0) { // the field does not exist in version 0.1.0
		c.Bool(&t.Crashed)
	}
}

// ending returns whether the expiry of a detached session is treated as a crash of its client or as
// a lost connection.
func (t *terms) ending() ending {
	if t.Crashed {
		return crashed
	}
	return lost
}

// sessionKey finds a named session in its vhost.
type sessionKey struct{ principal, key string }

func (s *session) named() bool { return s.Key != "" }

func (s *session) attached() bool { return s.Node != 0 }

func processDigest(process string) uint64 { return xxhash.Sum64String(process) }

// agree sets the session's expiry and other options to those that an attach requests.
func (m *Machine) agree(s *session, x *entry.Attach) {
	renewed := s.Expiry != x.Expiry
	if s.Connection != x.Connection {
		s.countMigrating(-1)
		s.Connection = x.Connection
		s.countMigrating(1)
	}
	s.Title = x.Title
	s.Expiry = x.Expiry
	s.KeepInFlight = x.KeepInFlight
	s.KeepOnClose = x.KeepOnClose
	if s.Address == "" {
		s.Address = x.Address
	}
	for i := 0; renewed && i < len(s.windows); i++ {
		m.schedule(s.windows[i])
	}
}

func (s *session) timing() *timer { return &s.timer }

// deadline returns when a detached session expires. For a resumed one it returns when to requeue
// the deliveries whose consumers have not come back.
func (s *session) deadline() int64 {
	if s.vhost.suspended() {
		return 0
	}
	if s.exact() && s.transcript.overflows() {
		return 1
	}
	if s.attached() {
		return s.Adopt
	}
	return s.expires()
}

// expires returns when a detached session expires, or 0 if its timer has not started.
func (s *session) expires() int64 {
	if s.Left == 0 {
		return 0
	}
	if s.leased() {
		return s.Left + s.leaseMillis()
	}
	if s.exact() && s.Abandoned {
		return s.Left + min(int64(s.Expiry)*1000, abandonedWait)
	}
	return max(s.Left+int64(s.Expiry)*1000, s.lockedOutUntil(), 1)
}

func (s *session) due(m *Machine) {
	if s.gone || !s.named() {
		return
	}
	s.excuseIfDue(&m.context)
	switch {
	case s.exact() && s.transcript.overflows():
		s.transcript.forgetEffects(&m.context, s.transcript.Last)
		m.applySessionClose(&entry.SessionClose{Session: s.ID, Text: overflowText})
	case !s.attached() && s.Left != 0 && s.expires() <= m.header.Stamp:
		if s.leased() && m.endLease(s) {
			return
		}
		m.counts.Expired++
		if m.observer != nil {
			m.observer.expired(s)
		}
		m.endSession(s, s.ending())
	case s.attached() && s.Adopt != 0 && s.Adopt <= m.header.Stamp:
		m.giveUp(s)
	}
}

// restartExpiry restarts the timer of a named session.
func (s *session) restartExpiry(cx *context) {
	if !s.named() {
		return
	}
	s.excuse(cx)
	switch {
	case !s.attached():
		s.startExpiry(cx.header.Stamp)
		s.restartWill(cx)
		if cx.has(feature.FairTimers) { // its deduplication ids must not expire before it
			s.Renewed = cx.header.Stamp
		}
	case s.Adopt != 0:
		s.Adopt = cx.header.Stamp + adoptWait
	default:
		return
	}
	cx.touch(s)
}

// promoteSessions starts a new generation, whose epochs order above all of the former primary's.
func (m *Machine) promoteSessions(generation uint64) {
	m.header.Generation = generation
	if m.has(feature.ExactResume) {
		m.header.Inherited = m.header.Sessions
	}
	m.touch(&m.header)
	m.passOverGroup(passPromote, generation)
}

// promoteSession ends an anonymous session, and detaches a named one, which keeps its deliveries.
// Delivery tags jump past any that the former primary may have assigned, also on channels that the
// standby never saw. The expiry starts with the first leader, because the last stamp is old.
func (m *Machine) promoteSession(s *session, generation uint64) {
	if !s.named() || (s.attached() && s.endsWithAttachment()) {
		m.endWithConnection(s, s.unlessDrained(crashed))
		return
	}
	if s.attached() {
		m.detach(s, crashed)
	}
	s.Left = 0
	if s.exact() { // its tags continue, because its client reports the lost deliveries before it gets new ones
		s.Abandoned = false
		if s.leased() {
			s.transcript.Promoted = true
			m.touch(s.transcript)
		}
		m.touch(s)
		return
	}
	s.Epoch = generation << epochCounterBits
	s.pauseWill(&m.context)
	s.jumpTags(&m.context)
}

// jumpTags advances a session's delivery tags past any that a former primary may have assigned.
func (s *session) jumpTags(cx *context) {
	s.Tags += gapTags
	cx.touch(s)
	for _, h := range s.channels {
		h.LastTag += gapTags
		h.flight.Loaded(h.LastTag)
		cx.touch(h)
	}
}
