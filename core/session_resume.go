package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A named session's channel is parked when its connection is lost. It gives up its transaction, the
// pieces of an unfinished message and its no-ack deliveries, and keeps its other deliveries,
// consumers and prefetch. After the next attach the deliveries are owed: they are resent under
// their old tags, before any new ones, to the consumer that adopts them (session_adopt.go). With
// KeepInFlight the client still has them, and they are not resent.

// again is the resume and redelivery state of a named session's channel.
type again struct {
	Resumed bool // the channel has been parked at least once, so the fields below are valid

	// Parked is set while no client has the channel open.
	//
	// Invariant: only if Resumed is set.
	Parked bool

	// Owed and OwedGets count the deliveries that must be sent again, to consumers and to gets.
	//
	// Invariant: equal to a count of the deliveries with flagOwed. InFlight includes Owed.
	Owed     uint32
	OwedGets uint32

	Resent []resent // redeliveries to consumers without a prefetch that may not have reached the socket
}

// resent is a delivery that was sent again.
type resent struct {
	Tag   uint64
	After uint64 // the channel's highest tag at the time of the redelivery
}

func (a *again) code(c *codec.Coder) {
	c.Bool(&a.Resumed)
	if !a.Resumed {
		return
	}
	c.Bool(&a.Parked)
	c.U32(&a.Owed)
	c.U32(&a.OwedGets)
	for i := range codec.Len(c, &a.Resent) {
		c.U64(&a.Resent[i].Tag)
		c.U64(&a.Resent[i].After)
	}
}

// parkAll parks a session's channels. keep is as for release.
func (m *Machine) parkAll(s *session, keep bool) {
	kept := s.channels[:0]
	for _, h := range s.channels {
		m.park(h, keep)
		if h.empty() {
			h.gone = true
			continue
		}
		kept = append(kept, h)
	}
	clear(s.channels[len(kept):])
	s.channels = kept
	s.lastUsed = nil
	if m.has(feature.YieldingEndsAtParking) {
		s.endYielding(&m.context)
	}
}

// endYielding lets the single active consumers continue that were yielding to those of a parked session.
func (s *session) endYielding(cx *context) {
	seen := map[*queue]bool{}
	for _, h := range s.channels {
		for _, c := range h.consumers {
			if q := c.queue; q.set.SingleActive && !seen[q] {
				seen[q] = true
				q.replaceActive(cx)
			}
		}
	}
}

// empty reports whether a parked channel has no state worth keeping.
func (h *channel) empty() bool {
	return h.LastTag <= h.session.Tags && len(h.consumers) == 0 && h.Prefetch == 0 && h.Limit == 0
}

// park suspends a channel until its client resumes the session.
func (m *Machine) park(h *channel, keep bool) {
	m.reportChannelClosed(h)
	m.rollback(h)
	h.dropParts(&m.context)
	h.passOnUnsent(&m.context)
	for tag := h.flight.Next(1); tag != 0 && !keep; tag = h.flight.Next(tag + 1) {
		switch {
		case h.flight.Get(tag).Flags&flagNoAck == 0:
		case h.session.mayRepeatNoAck():
			m.undoDelivery(h, tag, flagRedelivered)
		default:
			m.drop(h, tag)
		}
	}
	for _, c := range h.consumers {
		c.queue.leave(c)
		c.leavePosition(&m.context, readerLost)
		c.Claim = true
		c.queue.reviewFitting(&m.context)
		c.queue.setStretched(&m.context, false)
		m.touch(c)
	}
	m.steps += h.flight.Len() * stepsVisit
	if h.session.exact() { // only an exact session keeps open channels while its epoch changes
		h.deriveEpochs()
	}
	h.byTag = nil
	h.resentTimes = nil
	h.Tx = false
	h.Confirm = false
	h.Dead = true
	h.Parked = true
	h.Resumed = true
	h.Resent = nil
	h.grant = grant{}
	h.exactChannel = exactChannel{}
	h.Void = nil
	m.touch(h)
}

// resume attaches a connection to an existing session.
func (m *Machine) resume(s *session, x *entry.AttachOwned) {
	s.State = StateResumed
	changed := s.Process != x.Process
	failed := s.blameAtResume(x.Process)
	if s.attached() {
		m.noteRival(s, x.Connection, s.Connection)
		s.State = StateTakenOver
		if !changed {
			s.noteTakeover(m.header.Stamp)
		}
		s.tellTaken(&m.context)
		s.startWill(&m.context)
		m.parkAll(s, s.subscriber != nil && s.awaitsWriter())
		m.counts.TakenOver++
	} else {
		m.counts.Resumed++
		s.countDetached(-1)
	}
	if changed {
		s.follow(s.Process)
		s.Process = x.Process
	}
	m.returnUnreadable(s, x)
	m.connect(s, &x.Attach)
	s.Failed = false
	s.Adopt = 0
	s.Released = 0
	for _, h := range s.channels {
		m.reclaim(h, s.KeepInFlight && !changed, failed)
		if h.flight.Len() > 0 || len(h.consumers) > 0 {
			s.Adopt = m.header.Stamp + adoptWait
		}
	}
}

// connect makes the node of the current batch that of an existing session.
func (m *Machine) connect(s *session, x *entry.Attach) {
	s.endWait(&m.context)
	s.endOverstays(&m.context)
	m.agree(s, x)
	s.Epoch++
	s.setNode(m.batch.Node)
	s.Incarnation = m.batch.Incarnation
	s.Crashed = false
	s.Abandoned = false
	s.Left = 0
}

// reclaim prepares a parked channel for a new connection. Its deliveries become owed unless keep is
// set. failed selects those that count as failed deliveries.
func (m *Machine) reclaim(h *channel, keep bool, failed blame) {
	h.Owed = 0
	h.OwedGets = 0
	for _, c := range h.consumers {
		c.Owed = 0
		c.Cursor = 0
		m.touch(c)
	}
	h.restartRuns(m.header.Stamp)
	var later settlementList
	for tag := h.flight.Next(1); tag != 0; tag = h.flight.Next(tag + 1) {
		if !h.keeps(tag, true) && m.reclaimOne(h, tag, keep, failed) { // a no-ack delivery is never owed
			later.requeue(h, tag)
		} else {
			later.skip(m)
		}
	}
	later.submit(m, h.session.vhost, closed)
	h.Checked = 0
	m.touch(h)
}

// reclaimOne prepares one unsettled delivery for the session's new connection. It reports whether
// the delivery has exceeded its queue's delivery limit, and is reserved to be dead-lettered in a
// later entry.
func (m *Machine) reclaimOne(h *channel, tag uint64, keep bool, failed blame) (reserved bool) {
	r := *h.flight.Get(tag)
	hasFailed := failed.covers(&r)
	r.Flags &^= flagOwed
	r.Flags |= flagAgain
	q := h.session.vhost.queueByID(r.Queue)
	if hasFailed && q != nil {
		if failed == blameAll || q.deliveryLimit() != none { // elsewhere, a mere reconnect leaves the count that clients see
			countFailure(&r.Ref)
		}
		m.watchForLoop(q, &r.Ref, true)
	}
	if q != nil && (hasFailed || h.session.countsAbandoned()) && q.failedTooOften(&r.Ref) {
		h.session.Released++
		if !m.maySettle(q.vhost) {
			h.mark(&m.context, tag, r.Flags|flagGathered, ^uint32(0))
			return true
		}
		h.mark(&m.context, tag, 0, flagOwed)
		h.takeFlight(&m.context, tag)
		m.deadLetter(q, &r.Ref, annotation.DeliveryLimit)
		return false
	}
	if !keep {
		r.Flags |= flagOwed | flagRedelivered
		h.owe(&m.context, &r)
	}
	h.mark(&m.context, tag, r.Flags, ^uint32(0))
	return false
}

// owe adds a delivery to the counts of those that must be sent again.
func (h *channel) owe(cx *context, r *ledger.Record) {
	cx.touch(h)
	if r.Consumer == 0 {
		h.OwedGets++
		return
	}
	h.Owed++
	if c := h.holder(r); c != nil {
		c.Owed++
		cx.touch(c)
	}
}

// owedOne decrements the counts of owed deliveries, after one was resent or settled.
func (h *channel) owedOne(cx *context, r *ledger.Record) {
	cx.touch(h)
	if r.Consumer == 0 {
		h.OwedGets--
		return
	}
	h.Owed--
	if c := h.holder(r); c != nil {
		c.Owed--
		cx.touch(c)
	}
}

// holder returns the consumer that received a delivery, or nil if it is no longer on the channel.
func (h *channel) holder(r *ledger.Record) *consumer {
	if c := h.session.vhost.consumerByNumber(r.Consumer); c != nil && c.channel == h {
		return c
	}
	return nil
}

// settleAgain ends a delivery of an earlier attachment, or one that was sent again.
func (h *channel) settleAgain(cx *context, r *ledger.Record, tag uint64) {
	if r.Flags&flagOwed != 0 {
		h.owedOne(cx, r)
	}
	for range h.timesResent(tag) {
		h.unwritten(cx, r)
	}
	r.Flags &^= flagOwed | flagAgain
}

// timesResent returns how many redeliveries of a tag the channel still tracks in h.Resent.
func (h *channel) timesResent(tag uint64) int {
	if h.resentTimes == nil && len(h.Resent) > 0 {
		h.resentTimes = make(map[uint64]int, len(h.Resent))
		for _, x := range h.Resent {
			h.resentTimes[x.Tag]++
		}
	}
	return h.resentTimes[tag]
}

// unwritten stops counting a resent delivery against its consumer's limit of deliveries not yet
// written to the socket.
func (h *channel) unwritten(cx *context, r *ledger.Record) {
	if c := h.holder(r); c != nil && c.Unwritten > 0 {
		c.Unwritten--
		c.UnwrittenBytes -= uint64(r.Size)
		cx.touch(c)
	}
}

// writtenAgain stops counting the redeliveries that reached the socket, up to delivery tag, against
// their consumers' limits of unwritten deliveries. It returns the highest tag of a first delivery
// that was written by then.
func (h *channel) writtenAgain(cx *context, tag uint64) uint64 {
	cx.steps += len(h.Resent) * 2 * stepsVisit
	h.resentTimes = nil
	n, last := 0, tag
	for i := range h.Resent {
		if h.Resent[i].Tag == tag {
			n, last = i+1, h.Resent[i].After
		}
	}
	if n == 0 {
		for n < len(h.Resent) && h.Resent[n].After < tag {
			n++
		}
	}
	for _, x := range h.Resent[:n] {
		if r := h.flight.Get(x.Tag); r != nil {
			h.unwritten(cx, r)
			if c := h.holder(r); c != nil {
				c.regain(cx)
			}
		}
	}
	h.Resent = slices.Delete(h.Resent, 0, n)
	cx.touch(h)
	return last
}

// giveUp stops waiting for a reconnected client to resume its former consumers. They are removed,
// and the deliveries that no consumer has taken over are requeued.
func (m *Machine) giveUp(s *session) {
	if s.awaitsConsumers() {
		s.restartExpiry(&m.context)
		return
	}
	s.Adopt = 0
	m.touch(s)
	if t := (task{Kind: taskGiveUp, Subject: s.ID}); s.vhost.tearingDown() || !m.giveUpSlice(s, &t) {
		m.addTask(s.vhost, t, nil)
	}
}

// giveUpSlice continues removing the consumers that a reconnected client has not resumed, from the
// channel at which it last stopped. It reports whether it is finished.
func (m *Machine) giveUpSlice(s *session, t *task) (done bool) {
	at, _ := s.searchChannel(t.Channel)
	for _, h := range s.channels[at:] {
		if t.Channel = h.Number; m.sliceSpent() || !m.giveUpChannel(h) {
			return false
		}
	}
	return true
}

func (m *Machine) giveUpChannel(h *channel) (done bool) {
	var claims []*consumer
	m.steps += len(h.consumers)
	for _, c := range h.consumers {
		if c.Claim && c.queue.stream == nil { // a lost consumer of a stream may stay, because it withholds no messages
			claims = append(claims, c)
		}
	}
	if done = len(claims) <= m.batchItems() || !m.has(feature.WorkBudget); !done {
		claims = claims[:m.batchItems()]
	}
	m.removeConsumers(claims, slices.All(claims))
	if done {
		m.requeueWhere(h, lost, func(r *ledger.Record) bool {
			return h.Parked || (r.Flags&flagOwed != 0 && h.holder(r) == nil)
		})
	}
	m.deleteLeft(claims, lost)
	return done
}
