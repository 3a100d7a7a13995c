package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/effect"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A connection fetches deliveries in advance, so an unsettled delivery need not have been sent. The
// connection reports the difference with entry.SubscriberSent. Each unsettled delivery is then in one
// of three states: begun, unsent, or unknown. The last is the default, so a lost report is safe.

// attemptsRow has the reports of a subscriber session's connections.
type attemptsRow struct {
	// Begun has the deliveries that were sent. Some may have been settled since.
	//
	// Invariant: sorted by tag, and not longer than IncompleteMax.
	Begun []entry.Attempt

	// Unsent and UnsentFrom are from the final report of the connection with Epoch. They are valid
	// only for the next connection, which can send these deliveries. See also passOnUnsent.
	Epoch      uint64
	Unsent     []uint64
	UnsentFrom uint64
}

func (x *attemptsRow) code(c *codec.Coder) {
	if !c.Tail(len(x.Begun)+len(x.Unsent) > 0 || x.Epoch != 0 || x.UnsentFrom != 0) {
		return
	}
	codec.Each(c, &x.Begun, func(a *entry.Attempt) { effect.CodeAttempt(c, a) })
	c.U64(&x.Epoch)
	c.U64s(&x.Unsent)
	c.U64(&x.UnsentFrom)
}

func searchAttempt(list []entry.Attempt, tag uint64) (at int, ok bool) {
	return slices.BinarySearchFunc(list, tag, func(x entry.Attempt, tag uint64) int { return cmp.Compare(x.Tag, tag) })
}

// begun returns the recorded attempts of a channel's deliveries.
func (h *channel) begun() []entry.Attempt {
	if u := h.session.subscriber; u != nil && u.handshakes != nil && h.Number == entry.ChannelReliable {
		return u.handshakes.Begun
	}
	return nil
}

// applySubscriberSent also accepts the report of a connection that has just been taken over.
func (m *Machine) applySubscriberSent(x *entry.SubscriberSent) {
	m.steps += stepsDecode
	s := m.session[x.Session]
	if s == nil || s.subscriber == nil || s.vhost.suspended() || !m.has(feature.RecordedAttempts) {
		return
	}
	h := s.channel(entry.ChannelReliable)
	overtaken := x.Epoch+1 == s.Epoch
	if h == nil || (x.Epoch != s.Epoch && !overtaken) {
		return
	}
	m.payer = s.vhost
	k := s.changeHandshakes(&m.context)
	h.recordAttempts(&m.context, &k.attemptsRow, x.Begun)
	if superseded := k.Epoch == x.Epoch+1; superseded || x.UnsentFrom == 0 {
		return
	}
	k.Epoch = x.Epoch
	k.Unsent = slices.Sorted(slices.Values(x.Unsent))
	k.UnsentFrom = x.UnsentFrom
	if overtaken && !h.Dead && (h.flight.Len() > 0 || m.has(feature.UnsentDeliveriesReturn)) {
		m.replyWithState(h, x.Kind())
	}
}

func (h *channel) recordAttempts(cx *context, row *attemptsRow, attempts []entry.Attempt) {
	cx.steps += (len(row.Begun) + len(attempts)) * stepsVisit
	row.Begun = slices.DeleteFunc(row.Begun, func(x entry.Attempt) bool { return !h.unsettled(x.Tag) })
	for _, x := range attempts {
		if at, known := searchAttempt(row.Begun, x.Tag); !known && h.unsettled(x.Tag) && len(row.Begun) < IncompleteMax {
			cx.steps += (len(row.Begun) - at) / pointersMoved
			row.Begun = slices.Insert(row.Begun, at, x)
		}
	}
}

// passOnUnsent keeps the last report valid if a connection ends before it has resumed a consumer. Otherwise its successor
// would take the unsent deliveries for repeats, and drop those at QoS 0.
func (h *channel) passOnUnsent(cx *context) {
	s := h.session
	if s.subscriber == nil || h.Number != entry.ChannelReliable || !cx.has(feature.UnsentDeliveriesReturn) {
		return
	}
	k := s.subscriber.handshakes
	idle := !s.Failed && len(h.consumers) > 0 && !slices.ContainsFunc(h.consumers, func(c *consumer) bool { return !c.Claim })
	if idle && k != nil && k.Epoch != 0 && k.Epoch+1 == s.Epoch {
		s.changeHandshakes(cx).Epoch = s.Epoch
	}
}

// describeAttempts tells a new connection which of the channel's deliveries were sent.
func (h *channel) describeAttempts(x *SubscriberState) {
	s := h.session
	x.NextTag = h.LastTag + 1
	x.Begun = slices.DeleteFunc(slices.Clone(h.begun()), func(a entry.Attempt) bool { return !h.unsettled(a.Tag) })
	k := s.subscriber.handshakes
	if k == nil || k.Epoch == 0 || k.Epoch+1 != s.Epoch {
		inFlight := h.flight.Len() > 0 || (s.noAck > 0 && s.vhost.has(feature.UnsentDeliveriesReturn))
		x.ReportPending = s.State == StateTakenOver && inFlight
		return
	}
	for tag := h.flight.Next(1); tag != 0; tag = h.flight.Next(tag + 1) {
		if _, listed := slices.BinarySearch(k.Unsent, tag); listed || tag >= k.UnsentFrom {
			x.Unsent = append(x.Unsent, tag)
		}
	}
}

// staysWithClient reports whether a delivery was sent at QoS 2 from a shared queue with
// settings.ArgumentSingleReceiver. Its client may have the message, so no other client must get it.
func (h *channel) staysWithClient(tag uint64) bool {
	begun := h.begun()
	at, ok := searchAttempt(begun, tag)
	if !ok || begun[at].QoS < 2 {
		return false
	}
	q := h.session.vhost.queueByID(h.flight.Get(tag).Queue)
	return q != nil && q.Owner == 0 && q.set.SingleReceiver
}

// resendOrphans repeats the begun deliveries whose consumer has ended, such as that of a shared
// subscription. No resumed consumer would repeat them.
func (m *Machine) resendOrphans(h *channel) {
	if h.Dead || m.fence.Holds() {
		return
	}
	m.steps += len(h.begun()) * stepsVisit
	for _, x := range h.begun() {
		if r := h.flight.Get(x.Tag); r != nil && r.Flags&(flagOwed|flagGathered) == flagOwed && h.holder(r) == nil {
			m.resendOrphan(h, x.Tag)
		}
	}
}

func (m *Machine) resendOrphan(h *channel, tag uint64) {
	m.sendAgain(h, tag)
	e := h.session.emit(&m.context, EffectDelivered, h.Number)
	if e == nil {
		return
	}
	e.Tag = tag
	e.Resent = true
	v, r := h.session.vhost, h.flight.Get(tag)
	if q := v.queueByID(r.Queue); q != nil {
		e.Name = q.Name
		m.describe(e, q, &r.Ref)
	} else {
		m.locate(&e.Content, v, &r.Ref)
	}
}
