package state

import (
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

const (
	// ShortOutage is the time in which a failover normally ends. Afterwards, publishers get connection.blocked.
	ShortOutage = 15 * time.Second
	// CloseTimeout is the time that a peer has to complete a close.
	CloseTimeout = 10 * time.Second
	// dismissTimeout is the time that an application has to answer a close before its session ends.
	dismissTimeout = 2 * time.Second
	// closeAnswerDelay is how long an application's close waits for a node before the sidecar may answer it.
	closeAnswerDelay = time.Second
	// releaseTimeout is how long the deliveries of an application that has gone wait for its last input to be stored.
	releaseTimeout = 5 * time.Second
	// waitingConnectionsMax limits the connections whose applications have gone, and whose input a node withholds.
	waitingConnectionsMax = 1024
)

// TickInterval returns the time between two ticks.
func (p Peer) TickInterval() time.Duration {
	if p.Heartbeat == 0 {
		return time.Second
	}
	return min(p.Heartbeat/4, time.Second)
}

// HeartbeatDue reports whether a heartbeat of an interval cannot wait for the next tick.
func (p Peer) HeartbeatDue(idle, interval time.Duration) bool {
	return interval > 0 && idle > interval/2-p.TickInterval()
}

// Tick sends heartbeats and late receipts, and ends closes that take too long.
type Tick struct{}

func (e Tick) apply(s *Session) {
	if s.peer.HeartbeatDue(s.now.Sub(s.out.lastWrite), s.peer.Heartbeat) && !s.out.writing {
		s.queue(wire.AppendHeartbeat(nil))
	}
	if s.overdue(s.claim.announcedAt, StalledAfter) && !s.claim.waits(s) && !s.input.Stopped() { // the message may be abandoned
		s.claim.announced = 0
	}
	s.in.ShowHeaders(uint64(s.shared.Window()))
	if s.phase == Linked {
		s.resent.tick(s.in.Stored)
		s.trim()
		if s.link.receipt != s.receipt() || s.link.sent < s.in.Requested {
			s.do(Send)
		}
	}
	s.out.block(s)
	e.answerLateClose(s)
	e.limitClose(s)
	e.release(s)
}

// answerLateClose answers the application's connection.close if no node does so in time, because php-amqplib allows that
// only three seconds. The session still ends in order, as after the application's exit.
func (Tick) answerLateClose(s *Session) {
	x := &s.ending
	// An application without confirms takes the answer as proof that its publishes are stored.
	stored := s.isApplied(s.in.Stored) && x.lost == nil
	// The application's next connection would find its queue locked, its jobs taken, or an auto-delete queue about to end.
	holds := s.uses.takesJobs() || s.uses.locks || s.hello.Name != "" || s.peer.Stalled != nil
	if x.wantsOk && stored && !holds && s.overdue(x.closed, closeAnswerDelay) {
		s.dismiss(frames.CloseOk())
	}
}

// limitClose keeps an application that does not answer from delaying a close.
func (Tick) limitClose(s *Session) {
	x, o := &s.ending, &s.out
	if s.app == Gone || !s.obeys(closeHasDeadline) {
		return
	}
	// The application's answer is behind the input that the sidecar has not read yet.
	unread := s.phase < Orphaned && (s.input.Stopped() || s.justStopped())
	if s.overdue(x.dismissed, dismissTimeout) && !unread {
		s.closeInput(frames.Forced("the application does not answer a close").Frame())
	}
	timeout := CloseTimeout
	if x.stopping {
		timeout = dismissTimeout
	}
	stuck := o.writing && s.overdue(o.lastWrite, timeout) && s.overdue(x.closed, timeout)
	// Nothing more is accepted, so only a failed write tells an application that never reads.
	told := !o.writing && s.overdue(x.dismissed, dismissTimeout)
	// The input that has waited in the socket must first be read, or nobody would count its publishes.
	if s.input == Closed && (stuck || told || s.overdue(x.dismissed, timeout)) && !s.justStopped() {
		s.do(Disconnect)
	}
}

// justStopped reports whether the input has stopped or flowed again so recently that the socket may have more.
func (s *Session) justStopped() bool {
	return !s.inputChanged.IsZero() && !s.overdue(s.inputChanged, dismissTimeout)
}

// release frees the deliveries of an application that has gone while a node withholds its input, as during an alarm.
// Other workers may need them to end that alarm.
func (Tick) release(s *Session) {
	x := &s.ending
	gone := s.overdue(x.left, releaseTimeout) || s.overdue(s.out.failed, releaseTimeout)
	withheld := s.phase == Linked && s.outage.IsZero() && s.overdue(s.progressed, releaseTimeout) && s.in.Stored < s.in.End
	if !gone || !withheld || x.released || x.reopened {
		return
	}
	x.released = true
	x.setParting(s.shared, false)
	crowded := s.shared.released.Add(1) > waitingConnectionsMax || s.shared.exhausted()
	if confirmed := s.in.Stored < x.promised; crowded && !confirmed { // only the sidecar would have confirmed publishes
		Abort{}.apply(s)
	}
	s.do(BreakLink) // the receipt must pass the withheld input
}
