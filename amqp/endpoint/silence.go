package endpoint

import (
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// Some clients send no heartbeats while they wait for the broker. Their silence therefore counts only while
// the broker owes them nothing. TCP still ends a waiting connection whose host has gone.

const (
	// lateWake is the lateness of a read's timeout from which the process counts as having stood still.
	lateWake = 100 * time.Millisecond
	// barrierPoll is the first interval at which the reader looks for the answer to its barrier.
	barrierPoll = time.Millisecond
)

// silenceCheck is the state of the timeout since the client's last input. It belongs to the reading goroutine.
type silenceCheck struct {
	recheck  time.Duration       // replaces two heartbeats as the next read's timeout; 0 if it does not
	left     time.Duration       // of the timeout of a read that was interrupted; 0 if it was not
	barrier  <-chan session.Jobs // closed once the client's commands have their answers; nil until it is needed
	stalled  bool                // a stall has already been excused
	blocked  bool                // the node was holding the client's input back before the last read
	released bool                // the end of a block has already restarted the timeout
}

// noteBlock restarts the timeout at the end of a block, because the publisher needs time to notice. It does so only once
// in a silence. Otherwise a flapping alarm would keep a dead client connected, and its deliveries would be lost.
func (check *silenceCheck) noteBlock(blocked bool) {
	if check.blocked && !blocked && !check.released {
		*check = silenceCheck{released: true}
	}
	check.blocked = blocked
}

// withholds reports whether the node holds the client's input back.
func (c *Conn) withholds() bool {
	p := &c.protocol
	if p.Intake != nil && p.Intake.Withheld() > 0 {
		return true
	}
	if p.DeniesCredit != nil {
		return p.DeniesCredit()
	}
	return c.status.Blocked.Load()
}

// mayBeHungConsumer reports whether a consumer is denied credit, but has sent nothing that waits. If its
// silence were excused, it would keep its deliveries throughout an alarm.
func (c *Conn) mayBeHungConsumer() bool {
	p := &c.protocol
	return p.Consumes != nil && p.Consumes() && (p.Intake == nil || p.Intake.Withheld() == 0)
}

// noteLateRead records a stall of the process that has outlasted the heartbeat timeout.
func (c *Conn) noteLateRead() {
	if !c.readUntil.IsZero() && time.Since(c.readUntil) > lateWake {
		c.stalledAt = time.Now()
	}
}

// noteInterruption lets the next read continue the timeout of one that another goroutine has interrupted. Otherwise
// deliveries that wake the reader would keep a dead client connected, and be lost to it.
func (c *Conn) noteInterruption(err error) {
	if err != nil && c.attached && !c.readUntil.IsZero() && c.interrupted(err) {
		c.quiet.left = max(time.Until(c.readUntil), time.Nanosecond)
	}
}

// reportStall tells the state machine if the connection ends directly after a stall, which an idle group may
// have missed. The client's deliveries would otherwise count as failed.
func (c *Conn) reportStall() {
	if c.attached && time.Since(c.stalledAt) < time.Second && !c.protocol.Receiver.Finished() {
		for _, s := range c.sessions() {
			s.ReportWaiting(true)
		}
	}
}

// reportWaiting tells the state machine when the client begins or ceases to wait for the node.
func (c *Conn) reportWaiting() {
	if !c.attached {
		return
	}
	// Input also waits briefly for a commit. Reports of that would keep a busy vhost's delay queues for ever.
	_, blocked := c.opts.Flow.Blocked(c.vhost)
	standby := c.opts.Flow.AwaitsStandby(c.vhost)
	waiting := standby || (blocked && c.withholds())
	if waiting || c.waiting {
		c.waiting = waiting
		for _, s := range c.sessions() {
			s.ReportWaiting(waiting)
		}
	}
}

// noteAnswers records the time if the events answer a request.
func (c *Conn) noteAnswers(events []session.Event) {
	for i := range events {
		switch events[i].Kind {
		case core.EffectConfirmed, core.EffectNacked, core.EffectReply, core.EffectGot, core.EffectGetEmpty:
			c.answered.Store(int64(time.Since(c.since)))
			return
		}
	}
}

// excusesSilence reports whether the reading continues, although a read has reached its deadline.
func (c *Conn) excusesSilence() bool {
	check := &c.quiet
	if c.Ending() {
		return false
	}
	if time.Since(c.readUntil) > lateWake && !check.stalled { // the client's input may be waiting in the socket
		check.stalled = true
		c.due = time.Now().Add(c.opts.HandshakeTimeout)
		return true
	}
	s, _ := c.Session().(*session.Session)
	if !c.attached || (s != nil && s.IsExact()) { // a sidecar sends heartbeats while it waits
		return false
	}
	remote, isRemote := c.Session().(remoteSession)
	if (c.withholds() && !c.mayBeHungConsumer()) || (isRemote && remote.ExcusesSilence()) {
		*check = silenceCheck{}
		return true
	}
	if s != nil && check.awaitsBarrier(s) {
		return true
	}
	sinceAnswer := time.Since(c.since) - time.Duration(c.answered.Load())
	check.recheck = 2*time.Duration(c.silence.Load()) - sinceAnswer
	return check.recheck > 0
}

// awaitsBarrier reports whether a slow disk, an election or a standby may still be delaying an answer.
func (check *silenceCheck) awaitsBarrier(s *session.Session) bool {
	if check.barrier == nil {
		check.barrier = s.Barrier()
	}
	select {
	case <-check.barrier:
		return false
	default:
		check.recheck = min(max(2*check.recheck, barrierPoll), time.Second)
		return true
	}
}
