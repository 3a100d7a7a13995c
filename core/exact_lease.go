package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// A leased session without a connection has two timers. The short lease covers everything that other clients wait
// for. Afterwards the session is kept for much longer with only its channels and its progress, so that a late
// sidecar can still deliver its input exactly once.

// The times of a leased session, in milliseconds.
const (
	// promotedLease is short, because applications often die with their site.
	promotedLease = 10_000
	// A lease grows by leaseIncrement while other sessions resume, up to leaseExtension in all. Otherwise the
	// last of thousands of connections would lose their sessions while they wait for their turn.
	leaseIncrement = 3000
	leaseExtension = 60_000
	keptWait       = 3600_000
	// backlogWait is the time in which a late sidecar resends its input.
	backlogWait = 5000
)

const (
	// keptSessionsMax limits a user's sessions in a vhost that outlive their lease.
	keptSessionsMax = 10_000
	// dormantBytesMax limits the consumers that a kept session remembers.
	dormantBytesMax = 32 << 10
)

// leaseRow is the part of a transcript that only a leased session has.
type leaseRow struct {
	Leased   bool
	Kept     bool // the lease has ended, and the session has no connection
	Released bool // the session has lost deliveries, consumers or queues with its lease
	Promoted bool // the cluster was promoted since the session last had credit
	Clean    bool // this and Credit are from the last entry.LeaseUpdate
	Credit   uint32
	Received uint64 // the application has the effects up to this number
	Extended int64  // the milliseconds by which the lease has grown

	Again, Closed bool // from the last entry.Redo
	Diverged      bool // a repeated command has had another result than at the lost primary

	Redoing      bool  // an entry.Redo has come since the session last had credit
	LostTopology bool  // a promotion has lost queues, bindings or policies that the client may rely on
	BacklogEnd   int64 // until this time, publishes count as the backlog of an outage that has outlasted the lease

	// Only a named session has these four.
	ExactKey string // the key that it would have without its name
	Number   uint64 // the id that it would have
	Group    uint64 // in which Number is valid
	Epoch    uint64 // of its last connection
}

func (t *transcriptRow) codeLease(c *codec.Coder) {
	if !c.Tail(t.leaseRow != leaseRow{} || len(t.Dormant) > 0 || t.Reached != "") {
		return
	}
	c.Bools(&t.Leased, &t.Kept, &t.Released, &t.Promoted, &t.Clean, &t.Again, &t.Closed, &t.Diverged, &t.Redoing, &t.LostTopology)
	c.I64(&t.BacklogEnd)
	c.U32(&t.Credit)
	c.U64(&t.Received)
	c.I64(&t.Extended)
	c.Text(&t.ExactKey)
	c.U64(&t.Number)
	c.U64(&t.Group)
	c.U64(&t.Epoch)
	c.Bytes(&t.Dormant)
	if c.Tail(t.Reached != "") {
		c.Text(&t.Reached)
	}
}

func (s *session) leased() bool { return s.exact() && s.transcript.Leased }

func (s *session) kept() bool { return s.exact() && s.transcript.Kept }

// recovers reports whether a refusal of the current command must spare the input that follows. A backlog can meet
// one for an exchange that has ended with another session's lease.
func (s *session) recovers(kind entry.Kind) bool {
	t := s.transcript
	return t != nil && (t.Again || t.Recovering || (kind == entry.KindPublish && s.sendsBacklog()))
}

// sendsBacklog reports whether the time up to BacklogEnd is still running, without the broker's own delays.
func (s *session) sendsBacklog() bool {
	end := s.transcript.BacklogEnd
	return end != 0 && cmp.Or(s.WaitBegan, s.vhost.header.Stamp) < end+s.unexcused()
}

// leaseMillis returns the duration of a leased session's running timer.
func (s *session) leaseMillis() int64 {
	t := s.transcript
	lease := int64(exactLease)
	switch {
	case t.Kept:
		return keptWait
	case s.Abandoned:
		lease = abandonedWait
	case t.Promoted:
		lease = promotedLease
	}
	if s.parks() {
		lease = max(lease, int64(s.Expiry)*1000)
	}
	return lease + t.Extended
}

// endLease handles the timer of a leased session, and reports whether the session stays.
func (m *Machine) endLease(s *session) (stays bool) {
	t := s.transcript
	if t.Kept {
		return false
	}
	m.touch(s)
	m.touch(t)
	if m.header.Stamp-m.header.LastResume < leaseIncrement && t.Extended < leaseExtension {
		t.Extended += leaseIncrement
		return true
	}
	if s.parks() || s.Failed || s.vhost.keptOf[s.principal()] >= keptSessionsMax {
		m.returnNoAck(s)
		return false
	}
	s.countDetached(-1)
	t.Kept = true
	s.countDetached(1)
	if !m.suspendConsumers(s) {
		m.releaseHoldings(s)
	}
	return true
}

// suspendConsumers makes the consumers of a session dormant, and reports false if the session holds anything that
// it could not take up again. A dead application's consumers must not stay listed and counted at their queues.
func (m *Machine) suspendConsumers(s *session) bool {
	if s.flying > 0 || len(s.exclusive) > 0 {
		return false
	}
	var list []*consumer
	all := codec.Coder{Encoding: true}
	for _, h := range s.channels {
		m.steps += (1 + len(h.consumers)) * stepsVisit
		for _, c := range h.consumers {
			q := c.queue
			if q.stream != nil { // a reader withholds no messages, once it has offered its turn
				c.reviewTurn(&m.context)
				continue
			}
			row := codec.Coder{Encoding: true}
			c.consumerRow.code(&row)
			all.Bytes(&row.Buf)
			needsConsumer := q.AutoDelete || q.set.Expires != none // the application would not declare it again
			if needsConsumer || c.Exclusive || q.Active == c.Number || len(all.Buf) > dormantBytesMax {
				return false
			}
			list = append(list, c)
		}
	}
	s.transcript.Dormant = all.Buf
	m.removeConsumers(list, slices.Backward(list))
	return true
}

// wakeConsumers reverses suspendConsumers. A consumer whose queue is gone or taken is cancelled.
func (m *Machine) wakeConsumers(s *session) {
	v := s.vhost
	for all := (codec.Coder{Buf: s.transcript.Dormant}); len(all.Buf) > 0 && all.Err == nil; {
		var row codec.Coder
		all.Bytes(&row.Buf)
		c := new(consumer)
		c.consumerRow.code(&row)
		q, h := v.queueByID(c.Queue), s.channel(c.Channel)
		switch {
		case h == nil || h.Dead || h.byTag[c.Tag] != nil: // a deferred command has ended the consumer
		case q == nil || q.exclusive != nil:
			s.emit(&m.context, EffectConsumerCancelled, c.Channel).Name = c.Tag
		default:
			c.Vhost = v.Vhost // both change if the vhost moves
			c.Session = s.ID
			m.addConsumer(c, q, h)
			m.touch(q)
			m.touch(c)
			q.reviewActive(&m.context)
		}
	}
	s.transcript.Dormant = nil
}

// releaseHoldings frees a session's deliveries, consumers and exclusive queues, at once or in later Ticks. Its
// client can then only deliver its input.
func (m *Machine) releaseHoldings(s *session) {
	s.transcript.Released = true
	m.touch(s.transcript)
	m.returnNoAck(s)
	t := task{Kind: taskRelease, Subject: s.ID, Ending: s.ending()}
	if m.mustQueue(s.vhost) || !m.releaseSlice(s, &t) {
		m.addTask(s.vhost, t, nil)
	}
}

// releaseSlice continues releaseHoldings, and reports whether it has finished.
func (m *Machine) releaseSlice(s *session, t *task) (done bool) {
	m.steps += len(s.channels) * stepsVisit
	for _, h := range s.channels {
		if h.flight.Len()+len(h.consumers) > 0 && (m.sliceSpent() || !m.releaseChannel(h, t.Ending)) {
			return false
		}
	}
	return m.releaseQueues(s, t)
}

// releaseChannel empties a channel, which stays open for its client's last input.
func (m *Machine) releaseChannel(h *channel, how ending) (done bool) {
	if first := h.flight.Next(1); first != 0 {
		settles := len(h.Settled) > 0
		if settles {
			m.rollback(h)
		}
		h.addVoid(&m.context, voidTags{first, h.LastTag, settles})
	}
	return m.requeueAndCancel(h, how, false)
}

// renewLease prepares a leased session for the connection that x attaches.
func (m *Machine) renewLease(s *session, x *entry.Attach) {
	x.Expiry = s.Expiry // a changed policy applies only to the application's next connection
	x.KeepInFlight = s.KeepInFlight
	x.KeepOnClose = s.KeepOnClose
	t := s.transcript
	if t.Kept {
		s.excuse(&m.context)
		t.BacklogEnd = m.header.Stamp + backlogWait
	}
	t.Kept = false
	t.Extended = 0
	t.Reached = ""
	t.Credit = 0 // the application may be gone, or its buffered input may cancel its consumers
	m.header.LastResume = m.header.Stamp
	m.touch(&m.header)
	m.wakeConsumers(s)
	m.sealTranscripts()
}
