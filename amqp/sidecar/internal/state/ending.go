package state

import (
	"errors"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// This file ends a session. Whoever begins that, the node first gets all input, and then connection.close.

const (
	// KeptSession is how long a cluster keeps the progress of a session without a connection.
	KeptSession = time.Hour
	// unblockedPause is the time after an alarm in which a node may still have input that it has read and not stored.
	unblockedPause = 3 * time.Second
)

// ending is the state of a session's close.
type ending struct {
	closeFrame []byte    // for the node; set while the input is Closed
	closed     time.Time // when that began
	dismissed  time.Time // when the application's last frame was due
	left       time.Time // when the application became Gone

	lost     *frames.Closure // for the application, once the node has read the input before lostFrom
	lostFrom uint64
	late     uint64   // the publishes that have arrived after the input was Closed
	cutOff   []uint16 // the channels whose messages were incomplete then, and are not in late
	promised uint64   // an earlier node has stored the input before this offset

	wantsOk   bool // the application has sent connection.close
	closeSent bool // some node has been sent closeFrame
	stopping  bool // the sidecar stops
	counted   bool // the report Lost has been made
	parting   bool // Shared.Parting counts the session
	released  bool // Shared.released does
	reopened  bool // the session has been Kept
	copied    bool // another deployment has got the publishes that were not stored
}

func (x *ending) setParting(m *Shared, parting bool) {
	if parting && !x.parting {
		m.Parting.Add(1)
	} else if !parting && x.parting {
		m.Parting.Add(-1)
	}
	x.parting = parting
}

// uncount removes the session from the numbers of those that wait at the cluster.
func (x *ending) uncount(m *Shared) {
	x.setParting(m, false)
	if x.released {
		x.released = false
		m.released.Add(-1)
	}
}

// closeInput makes the session end after the input so far.
func (s *Session) closeInput(closeFrame []byte) {
	if s.input == Closed {
		return
	}
	if s.input.Stopped() {
		s.inputChanged = s.now
	}
	s.input = Closed
	s.ending.cutOff = s.in.EndInput()
	s.ending.closeFrame = closeFrame
	s.ending.closed = s.now
	s.do(Send)
}

// dismiss queues the application's last frame.
func (s *Session) dismiss(last []byte) {
	if !s.ending.dismissed.IsZero() {
		return
	}
	if s.out.blocked || s.out.blockedHere { // aio-pika never recovers from the close of a blocked connection
		s.queue(wire.AppendMethod(nil, 0, &wire.ConnectionUnblocked{}))
	}
	s.queue(last)
	s.app = max(s.app, Dismissed)
	s.ending.dismissed = s.now
	s.do(Send) // ends the credit
}

// mayClose reports whether the node may get connection.close. If the reply to that is lost, only the marks
// show that the input was stored.
func (s *Session) mayClose() bool {
	if s.input != Closed || s.out.writing { // the close would end the deliveries that the application has yet to take
		return false
	}
	if s.out.blocked || (!s.out.unblocked.IsZero() && !s.overdue(s.out.unblocked, unblockedPause)) {
		return s.isApplied(s.in.Stored)
	}
	return s.isApplied(s.in.Read)
}

// isApplied reports whether the input ends at an offset, or else with requests that needed no log entry.
func (s *Session) isApplied(offset uint64) bool {
	answered := s.at.answered == s.in.End && s.ending.lost == nil && s.in.Stored >= s.hello.RedoEnd
	return offset == s.in.End || answered
}

// Close ends the input of a session without an application.
type Close struct{ Reason string }

func (e Close) apply(s *Session) {
	s.closeInput(frames.CloseWith(wire.ReplyReplySuccess, "%s", e.Reason).Frame())
}

// Stop begins the close for the sidecar's own end.
type Stop struct{}

func (Stop) apply(s *Session) {
	s.ending.stopping = true
	if s.phase == Opening {
		Abort{}.apply(s)
	} else if !s.ending.wantsOk {
		s.dismiss(frames.Forced("stopping").Frame())
	}
}

// Abandoned closes the application's connection after a long outage. The session goes on for the sake of its input.
type Abandoned struct{ Reason string }

func (e Abandoned) apply(s *Session) {
	if s.app == Listening {
		s.dismiss(s.lose(e.Reason).Frame())
	}
}

// Broken says that a node has broken the protocol. The result's Err is for Finished.
type Broken struct{ Reason string }

func (e Broken) apply(s *Session) { s.actions.Err = s.lose(e.Reason) }

// Refused says that no node will resume the session. The result's Err is for Finished.
type Refused struct {
	Code   uint16 // of the cluster's refusal, or 0
	Reason string
}

func (e Refused) apply(s *Session) {
	in, x := &s.in, &s.ending
	// After KeptSession, a missing session may have expired at a standby that never had its last input.
	completed := x.closeSent && s.isApplied(in.Stored) && !s.overdue(s.outage, KeptSession)
	if e.Code == wire.ReplyNotFound && (completed || !s.obeys(absenceNeedsClose)) {
		if s.phase == Resending { // the promoted standby has the close, and so all earlier input
			in.Stored = in.End
			in.Replicated = in.End
		}
		s.actions.Err = ErrClosed // only the reply to the close was lost
		return
	}
	if s.phase == Resending { // if the rescue fails too, these publishes count as discarded
		x.promised = max(x.promised, in.Stored)
		x.copied = false
		in.Stored = in.Replicated
	}
	why := s.lose(e.Reason)
	why.Rescues = e.Code != wire.ReplyNotAllowed // a new session would be refused too
	why.LockedOut = e.Code == wire.ReplyAccessRefused
	s.actions.Err = why
}

// Finished says that no link will carry the session again. Err is ErrClosed or a final close.
type Finished struct{ Err error }

func (e Finished) apply(s *Session) {
	if s.phase == Ended {
		return
	}
	why := frames.Final(e.Err)
	s.link = link{}
	s.ending.setParting(s.shared, false)
	if why != nil {
		s.in.Stored = s.resent.proven(s.in.Stored)
		s.in.Replicated = s.resent.proven(s.in.Replicated)
	}
	s.resent = resent{}
	switch {
	case errors.Is(e.Err, ErrClosed):
		e.inOrder(s)
	case why == nil:
		Abort{}.apply(s)
	case why.Rescues:
		s.dismiss(why.Frame())
		s.phase = Orphaned
	default:
		s.dismiss(why.Frame())
		s.end(endedEarly)
	}
}

// inOrder keeps the input if a standby may lack its publishes. Declarations count too, because the connections that rely
// on them stay open, and so never repeat them.
func (Finished) inOrder(s *Session) {
	in := &s.in
	if why := s.ending.lost; why != nil {
		s.dismiss(why.Frame())
	} else {
		s.dismiss(frames.CloseOk())
	}
	declares := min(in.Declared, in.Stored) > max(in.First, in.Replicated)
	in.Stored = in.End
	atRisk := (in.HasUnreplicated() || declares) && s.obeys(keepAfterClose)
	if atRisk && !s.shared.Full() {
		s.keep()
		return
	}
	if atRisk {
		s.overflow()
	}
	s.forget()
}

// keep makes the session wait until every standby has its input.
func (s *Session) keep() {
	s.phase = Kept
	s.outage = s.now
	s.hello.Recovering = true
	if s.out.writing || s.ending.wantsOk { // a final receipt must return nothing that the application has got
		s.out.written = s.at.received
	}
	x := &s.ending
	x.uncount(s.shared)
	x.reopened = true
	x.counted = false
	x.lost = nil
	s.do(Keep)
}

// forget ends a session whose input is stored. If a standby may lack its publishes, no resume would reveal their loss,
// so a worker could acknowledge their jobs after a promotion.
func (s *Session) forget() {
	if s.in.Published > s.in.Replicated {
		s.do(Forgotten)
	}
	s.end(endedEarly)
}

const endedEarly = "no node has stored them before their connection ended"

// end empties the ledger. It is the only way to the phase Ended.
func (s *Session) end(reason string) {
	s.closeInput([]byte{})
	if s.in.HasUnreplicated() {
		s.results.noteDropped(&s.shared.Results, &s.actions)
	}
	if unstored := s.in.Discard(); unstored > 0 && !s.ending.copied && s.obeys(countDiscards) {
		s.report(Discarded, unstored, reason)
	}
	s.phase = Ended
	s.link = link{}
	s.ending.uncount(s.shared)
}

// Abort ends a session at once, and closes the application's socket.
type Abort struct{ Stopped bool }

func (e Abort) apply(s *Session) {
	s.leave()
	if !e.Stopped {
		s.end(endedEarly)
		return
	}
	if count := s.in.Count(s.in.Replicated) - s.in.Count(s.in.Stored); count > 0 {
		s.report(AtRisk, count, "")
	}
	s.end("no node has stored them before the sidecar stopped")
}

// LoginRefused says that the user of an Orphaned session has a new password, or no free channel. Its publishes then wait. No
// worker can wait so long, so they count as lost results.
type LoginRefused struct{}

func (LoginRefused) apply(s *Session) {
	if s.phase == Orphaned {
		s.phase = LockedOut
		s.results.noteDropped(&s.shared.Results, &s.actions)
	}
}

// Rescued moves the publishes of an Orphaned session, whose input is Closed, to a new one without an application. The cluster
// may have stored some of them just before the outage, but a possible duplicate is better than a loss. The result's Taken is
// their number.
type Rescued struct {
	To        *Session
	Promoted  bool // the new session is at a later generation
	Elsewhere bool // it is at another deployment
}

func (e Rescued) apply(s *Session) {
	if s.phase != Orphaned && s.phase != LockedOut {
		return
	}
	in, x := &s.in, &s.ending
	start := in.Stored // another deployment never gets input that the former one has stored
	if e.Promoted {
		start = in.Replicated
	} else if e.Elsewhere {
		start = max(start, x.promised)
	}
	copied, partial := in.CopyPublishes(&e.To.in, max(start, in.First))
	s.actions.Taken = int(copied)
	if partial > 0 {
		s.report(Discarded, partial, "their transactions or their first pieces cannot be repeated")
	}
	s.shared.Results.dropped.Add(1)
	if e.Elsewhere && in.Count(in.Replicated) > in.Count(start) { // the former deployment can return, or promote a standby
		x.promised = in.End
		x.copied = true
		s.keep()
		return
	}
	in.HandOver()
	s.end(endedEarly)
}

// Unrescued says that an Orphaned session gets no new one. Replaced says that another deployment has taken the place of
// its own, which can still return.
type Unrescued struct{ Replaced bool }

func (e Unrescued) apply(s *Session) {
	switch {
	case s.phase != Orphaned && s.phase != LockedOut:
	case e.Replaced && s.in.HasUnreplicated():
		s.keep()
	default:
		s.end(endedEarly)
	}
}

// Watched ends a session that is Kept.
type Watched struct {
	Replicated bool // every standby has its input
	Overflow   bool // the memory is needed
}

func (e Watched) apply(s *Session) {
	if s.phase != Kept {
		return
	}
	if e.Replicated {
		s.in.Stored = s.in.End
		s.in.Replicated = s.in.End
	}
	if e.Overflow {
		s.overflow()
	}
	s.forget()
}

// Unstored reports whether a session that is Kept has publishes that no deployment has got.
func (s *Session) Unstored() bool { return s.in.Stored < s.in.End && !s.ending.copied }

// Resend makes a session that is Kept look for a node again.
type Resend struct{}

func (Resend) apply(s *Session) {
	if s.phase == Kept {
		s.phase = Resending
	}
}
