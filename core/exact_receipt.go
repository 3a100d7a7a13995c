package core

import (
	"iter"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/effect"
	"github.com/understudy-mq/understudy/core/internal/ledger"
)

// For a leased session, a message is delivered only once the sidecar has written it to its application. A no-ack
// delivery therefore stays in flight until a receipt covers it, and any delivery without a receipt can return to
// its queue.

// sentDelivery is a delivery in a transcript.
type sentDelivery struct {
	channel     uint16
	tag, number uint64
}

// deliveriesUpTo yields the deliveries after a transcript's last receipt, up to the effect with the number last.
func (t *transcript) deliveriesUpTo(cx *context, last uint64) iter.Seq[sentDelivery] {
	return func(yield func(sentDelivery) bool) {
		for i := 0; i < len(t.pages) && t.pages[i].First <= last; i++ {
			p := t.pages[i]
			cx.steps += int(p.Count) * stepsVisit
			if len(p.Contents) == 0 {
				continue
			}
			cx.steps += len(p.Effects) / rowBytes
			c := codec.Coder{Buf: p.Effects}
			for number := p.First; number <= min(p.last(), last); number++ {
				var e Effect
				var contents uint64
				effect.CodeStored(&c, &e, &contents)
				delivers := e.Kind == EffectDelivered || e.Kind == EffectGot
				if delivers && number > t.Received && !yield(sentDelivery{e.Channel, e.Tag, e.Number}) {
					return
				}
			}
		}
	}
}

// inFlightAs returns the channel and the record of a delivery, or nil if the delivery has ended. A reopened
// channel uses its tags again, so the tag alone could name another message.
func (s *session) inFlightAs(d sentDelivery) (*channel, *ledger.Record) {
	if h := s.channel(d.channel); h != nil {
		if r := h.flight.Get(d.tag); r != nil && r.Number == d.number && r.Flags&flagGathered == 0 {
			return h, r
		}
	}
	return nil, nil
}

// noteReceived ends the no-ack deliveries among a leased session's effects up to the number received.
func (m *Machine) noteReceived(s *session, received uint64) {
	t := s.transcript
	if s.noAck > 0 && received > t.Received {
		for d := range t.deliveriesUpTo(&m.context, received) {
			m.dropIfNoAck(s, d)
		}
	}
	t.Received = max(t.Received, min(received, t.Last))
}

func (m *Machine) dropIfNoAck(s *session, d sentDelivery) {
	if h, r := s.inFlightAs(d); r != nil && r.Flags&flagNoAck != 0 {
		m.drop(h, d.tag)
		m.forgetIfWritten(h)
	}
}

func (m *Machine) applyLeaseUpdate(x *entry.LeaseUpdate) {
	s := m.sessionOf(&x.Ref)
	if s == nil || !s.leased() {
		return
	}
	t := s.transcript
	stalled := t.stalls()
	t.Credit = x.Credit
	t.Clean = x.Clean
	t.Reached = x.Reached
	if x.Credit > 0 { // the node grants credit only after the last repeated command
		t.Diverged = false
		t.Promoted = false
		t.Redoing = false
	}
	m.touch(t)
	if x.Final {
		t.Credit = 0
		m.returnUnreceived(s, int(x.Deliveries))
	}
	if x.Release && !s.parks() && !t.Released {
		m.releaseHoldings(s)
	}
	s.continueAfterStall(&m.context, stalled)
}

// returnUnreceived undoes the deliveries after a session's final receipt, except the first written ones.
func (m *Machine) returnUnreceived(s *session, written int) {
	m.sealTranscripts()
	all := slices.Collect(s.transcript.deliveriesUpTo(&m.context, s.transcript.Last))
	written = min(written, len(all))
	for _, d := range all[:written] {
		m.dropIfNoAck(s, d)
	}
	for _, d := range slices.Backward(all[written:]) { // newest first, so that each is inserted at the head of its queue
		if h, r := s.inFlightAs(d); r != nil {
			m.undoDelivery(h, d.tag, 0)
		}
	}
}

// undoDelivery returns a message to its place in its queue, and counts no attempt. flags are added to its own.
func (m *Machine) undoDelivery(h *channel, tag uint64, flags uint32) {
	r, q := h.takeFlight(&m.context, tag)
	r.Flags = r.Flags&^flagNoAck | flags
	if m.observer != nil {
		m.observer.returned(h, q, r, FaultConnection)
	}
	if q == nil {
		m.dispose(h.session.vhost, nil, &r.Ref)
		return
	}
	q.enqueue(&m.context, r.Ref)
}

// returnNoAck requeues the no-ack deliveries of a named session, and flags them, because a leased session's
// application may have some. The session's limit on deliveries, or that of its transcript, bounds their number.
func (m *Machine) returnNoAck(s *session) {
	for _, h := range s.channels {
		m.steps += stepsVisit
		for tag := h.flight.Before(h.LastTag); tag != 0 && s.noAck > 0; tag = h.flight.Before(tag - 1) {
			m.steps += stepsVisit
			if h.flight.Get(tag).Flags&flagNoAck != 0 {
				m.undoDelivery(h, tag, flagRedelivered)
			}
		}
	}
}
