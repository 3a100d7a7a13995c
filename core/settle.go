package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
)

// applySettle acknowledges, requeues or rejects deliveries.
func (m *Machine) applySettle(x *entry.Settle) {
	h, what := m.meant(x)
	if h == nil {
		return
	}
	if h.Tx {
		if x.Outcome != entry.Accepted && h.session.redoes() {
			h.session.noteUndelivered(&m.context)
		}
		m.settleLater(h, &what, x.Outcome)
		return
	}
	if h.session.mustRequeue(x.Outcome) {
		what.Outcome = uint8(entry.Released)
	}
	if what.First == what.Last {
		m.settleRange(h, &what, 0)
		return
	}
	m.settleInSlices(h, &what, 0, nil)
}

// meant returns the channel and the range of delivery tags that a settlement refers to. One unknown
// tag refuses the whole command: the channel is then nil, and nothing is settled.
func (m *Machine) meant(x *entry.Settle) (*channel, settlement) {
	h := m.channelOf(&x.Ref)
	what := settlement{settled: settled{Outcome: uint8(m.outcomeOf(x.Outcome)), First: x.First, Last: x.Last}}
	switch {
	case h == nil:
	case !h.session.parks() && !h.reach(&what, x.Multiple) && x.Outcome&entry.Settled == 0:
		m.refuseSettle(h, x.Outcome, fmt.Sprintf("unknown delivery tag %d", what.Last))
		return nil, what
	case h.session.parks() && !h.reachNamed(&what, x.Multiple):
		m.refuseSettle(h, x.Outcome, fmt.Sprintf("unknown delivery tag %d", max(x.First, x.Last)))
		return nil, what
	case h.Lapsed != 0 && what.First <= h.Lapsed:
		h.settledLate(&m.context, &what)
		if len(h.Void) > 0 {
			h.settleVoid(&m.context, &what)
		}
	}
	return h, what
}

// reach computes the range of delivery tags that a settlement covers. If a tag is unknown, it
// returns false with that tag in x.Last. Every tag up to h.Lapsed counts as known.
func (h *channel) reach(x *settlement, multiple bool) bool {
	if multiple {
		x.First = 0
		if x.Last == 0 {
			x.Last = h.LastTag
			return true
		}
		return x.Last <= h.Lapsed || h.unsettled(x.Last)
	}
	last := x.Last
	if x.Last = x.First; x.First != 0 && x.First <= h.Lapsed {
		if last <= h.Lapsed {
			x.Last = max(x.First, last)
			return true
		}
		x.Last = h.Lapsed + 1
	}
	for x.Last < last && h.unsettled(x.Last) {
		x.Last++
	}
	return h.unsettled(x.Last)
}

// reachNamed computes the range of delivery tags that a named session's settlement covers. A tag
// that is already settled is no error, and a multiple settlement covers only the deliveries that
// were sent on one connection.
func (h *channel) reachNamed(x *settlement, multiple bool) bool {
	if !multiple {
		x.Last = max(x.First, x.Last)
		return x.First > 0 && x.Last <= h.LastTag
	}
	x.First = 0
	if h.Resumed {
		if x.Epoch = h.session.Epoch; x.Last != 0 {
			x.Epoch = h.sentUnder(x.Last)
		}
		if x.Epoch == 0 {
			x.Epoch = noAttachment
		}
	}
	if x.Last == 0 {
		x.Last = h.LastTag
	}
	return x.Last <= h.LastTag
}

// settleRange settles a range of tags. gathered is flagGathered to settle only the deliveries that
// a transaction or deferred settlement has reserved, and 0 to settle only the others.
func (m *Machine) settleRange(h *channel, x *settlement, gathered uint32) {
	outcome := entry.Outcome(x.Outcome)
	m.multiple = x.First == 0
	if requeues(outcome) {
		for tag := h.flight.Next(x.First); tag != 0 && tag <= x.Last; tag = h.flight.Next(tag + 1) {
			if x.covers(h, tag, gathered) && h.leavesItsPlace(tag, outcome) {
				m.settleTag(h, tag, outcome, gathered)
			}
		}
		// Requeue the newest message first, so that each is inserted at the head of its queue.
		for tag := h.flight.Before(x.Last); tag >= max(x.First, 1); tag = h.flight.Before(tag - 1) {
			if x.covers(h, tag, gathered) {
				m.settleTag(h, tag, outcome, gathered)
			} else {
				m.steps += 2 * stepsVisit
			}
		}
		return
	}
	for tag := h.flight.Next(x.First); tag != 0 && tag <= x.Last; tag = h.flight.Next(tag + 1) {
		if x.covers(h, tag, gathered) {
			m.settleTag(h, tag, outcome, gathered)
		} else {
			m.steps += stepsVisit
		}
	}
}

// covers reports whether a settlement applies to a delivery in its range.
func (x *settlement) covers(h *channel, tag uint64, gathered uint32) bool {
	r := h.flight.Get(tag)
	return r.Flags&(flagNoAck|flagGathered) == gathered && (x.Epoch == 0 || h.sentUnder(tag) == x.Epoch)
}

func (m *Machine) refuseSettle(h *channel, said entry.Outcome, text string) {
	list := h.session.effectsOf(&m.context)
	at := len(*list)
	m.refuse(h, entry.KindSettle, CodePreconditionFailed, text)
	if at < len(*list) && (*list)[at].Kind == EffectRefused { // other nodes than the client's may have no effect
		(*list)[at].Outcome = said
	}
}

// unsettled reports whether the client may still settle a tag. That excludes no-ack deliveries and
// those that a transaction has reserved.
func (h *channel) unsettled(tag uint64) bool {
	r := h.flight.Get(tag)
	return r != nil && r.Flags&(flagNoAck|flagGathered) == 0
}

func (m *Machine) settleTag(h *channel, tag uint64, outcome entry.Outcome, gathered uint32) {
	if gathered != 0 {
		h.mark(&m.context, tag, 0, gathered)
	}
	switch {
	case requeues(outcome):
		m.giveBack(h, tag, outcome)
	case outcome == entry.Rejected || outcome == entry.Declined:
		m.discard(h, tag, outcome, "rejected")
	default:
		m.drop(h, tag)
	}
}

// discard ends a delivery that was rejected without requeue, and dead-letters its message. text is
// for the message history.
func (m *Machine) discard(h *channel, tag uint64, outcome entry.Outcome, text string) {
	r, q := h.takeFlight(&m.context, tag)
	if m.observer != nil {
		m.observer.flight(IncidentRejected, h, r, text)
	}
	m.settled(StepRejected, h, tag, &r.Ref, r.Queue)
	if q == nil {
		m.dispose(h.session.vhost, nil, &r.Ref)
		return
	}
	if outcome == entry.Rejected && q.counts() && m.has(feature.AcquiredCounts) {
		countFailure(&r.Ref)
	}
	m.deadLetter(q, &r.Ref, annotation.Rejected)
}

// drop ends an acknowledged or written no-ack delivery, and releases its message.
func (m *Machine) drop(h *channel, tag uint64) {
	r, q := h.takeFlight(&m.context, tag)
	if m.observer != nil {
		m.observer.acknowledged(h, r, m.multiple)
	}
	if r.Flags&flagNoAck == 0 {
		countersOfKind(h.session.counters(), q).Acknowledged++
		if q != nil {
			q.counters.Acknowledged++
		}
		m.settled(StepAccepted, h, tag, &r.Ref, r.Queue)
	}
	m.dispose(h.session.vhost, q, &r.Ref)
}

// giveBack requeues a delivery, usually at its original position. It drops a no-ack delivery that must not
// be repeated, and one whose queue was deleted. It dead-letters one that no other client may get.
func (m *Machine) giveBack(h *channel, tag uint64, outcome entry.Outcome) {
	if h.session.subscriber != nil && h.staysWithClient(tag) {
		m.discard(h, tag, entry.Declined, "not given to another client, because it was sent at QoS 2")
		return
	}
	if h.session.noAck > 0 && h.flight.Get(tag).Flags&flagNoAck != 0 && h.session.mayRepeatNoAck() {
		m.undoDelivery(h, tag, flagRedelivered)
		return
	}
	r, q := h.takeFlight(&m.context, tag)
	if m.observer != nil {
		m.observer.returned(h, q, r, m.cause)
	}
	if q == nil || r.Flags&flagNoAck != 0 {
		m.dispose(h.session.vhost, q, &r.Ref)
		return
	}
	r.Flags |= flagRedelivered
	failed := q.countsAsFailure(outcome)
	if failed {
		countFailure(&r.Ref)
	}
	if q.failedTooOften(&r.Ref) {
		m.deadLetter(q, &r.Ref, annotation.DeliveryLimit)
		return
	}
	if !failed {
		m.countRelease(q, &r.Ref)
	}
	m.watchForLoop(q, &r.Ref, failed)
	m.settled(StepReturned, h, tag, &r.Ref, r.Queue)
	wait := q.retryAfter(r.Flags, outcome&^byConsumer)
	if m.notBefore > m.header.Stamp {
		wait = min(m.notBefore-m.header.Stamp, expiryMax)
	}
	if wait > 0 {
		m.addDelay(q.vhost, waitingRow(q, r.Ref, m.header.Stamp+wait))
		return
	}
	if q.requeuesAtBack(&r.Ref, outcome) {
		r.Ref = m.renumber(q, &r.Ref)
	}
	q.enqueue(&m.context, r.Ref)
}

// countFailure increments a message's count of failed deliveries, which saturates.
func countFailure(r *ready.Ref) {
	if r.Flags>>countShift < 1<<(32-countShift)-1 {
		r.Flags += countOne
	}
}

// leavesItsPlace reports whether requeueing a delivery would exceed the delivery limit, or move the
// message to the back of its queue. Callers handle these first, oldest first, so that the messages or
// their dead letters stay in order.
func (h *channel) leavesItsPlace(tag uint64, outcome entry.Outcome) bool {
	r := h.flight.Get(tag)
	q := h.session.vhost.queueByID(r.Queue)
	if q == nil {
		return false
	}
	x := r.Ref
	if q.countsAsFailure(outcome) {
		countFailure(&x)
	}
	return q.failedTooOften(&x) || q.requeuesAtBack(&x, outcome)
}

// failedTooOften reports whether a message has exceeded the queue's delivery limit.
func (q *queue) failedTooOften(r *ready.Ref) bool {
	limit := q.deliveryLimit()
	return limit != none && int64(r.Flags>>countShift) > limit
}

// applyRecover requeues all unsettled deliveries of a channel, or sends them again.
func (m *Machine) applyRecover(x *entry.Recover) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	if !x.Requeue && !h.session.KeepInFlight {
		m.refuse(h, entry.KindRecover, CodeNotImplemented, "requeue=false")
		return
	}
	m.reply(h, entry.KindRecover, x.NoWait)
	if !x.Requeue {
		h.askAgain(&m.context)
		return
	}
	m.settleInSlices(h, &settlement{settled: settled{Outcome: uint8(entry.Released), Last: h.LastTag}}, 0, nil)
}

// applyWritten records that deliveries have reached the socket. They no longer count against their
// consumer's limit of unwritten deliveries, and no-ack deliveries are settled.
func (m *Machine) applyWritten(x *entry.Written) {
	if h := m.channelOf(&x.Ref); h != nil {
		m.noteWritten(h, min(x.Tag, h.LastTag))
	} else if h := m.endedChannel(&x.Ref); h != nil {
		m.noteWritten(h, min(x.Tag, h.LastTag))
		m.forgetIfWritten(h)
	} else if h := m.overtakenChannel(&x.Ref); h != nil {
		m.noteWritten(h, min(x.Tag, h.LastTag))
	}
}

func (m *Machine) noteWritten(h *channel, last uint64) {
	if len(h.Resent) > 0 {
		last = h.writtenAgain(&m.context, last)
	}
	if last <= h.Written {
		return
	}
	v := h.session.vhost
	for tag := h.flight.Next(h.Written + 1); tag != 0 && tag <= last; tag = h.flight.Next(tag + 1) {
		m.steps += stepsVisit
		r := h.flight.Get(tag)
		if r.Flags&flagAgain != 0 {
			continue
		}
		if r.Flags&flagNoAck != 0 && !h.session.leased() {
			m.drop(h, tag)
		} else if c := v.consumerByNumber(r.Consumer); c != nil && c.windowed() {
			c.renew(&m.context, r)
		}
	}
	h.Written = last
	m.touch(h)
}

func (m *Machine) applyModify(x *entry.Modify) {
	if h, what := m.meant(&x.Settle); h != nil {
		if h.session.mustRequeue(x.Outcome) {
			what.Outcome = uint8(entry.Released)
		}
		m.settleInSlices(h, &what, x.Until, x.Remarks)
	}
}

// settleRemarked settles a range of deliveries, and adds the consumer's annotations b to their
// messages. Requeued messages are delayed until the given time.
func (m *Machine) settleRemarked(h *channel, x *settlement, until int64, b []byte, gathered uint32) {
	for tag := h.flight.Next(x.First); len(b) > 0 && tag != 0 && tag <= x.Last; tag = h.flight.Next(tag + 1) {
		if x.covers(h, tag, gathered) {
			m.remark(h, tag, b)
		}
	}
	m.notBefore = until
	m.settleRange(h, x, gathered)
	m.notBefore = 0
}
