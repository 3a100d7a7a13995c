package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/internal/feature"
)

func (m *Machine) applyDischarge(x *entry.Discharge) {
	h := m.transaction(&x.Ref, entry.KindDischarge)
	if h == nil {
		return
	}
	settles, text := m.settles(h.session, x.Settled)
	if text == "" && (h.Spoilt || (len(settles) > 0 && h.session.diverged())) { // the results of these jobs may be missing
		text = VoidCommitText
	}
	if text == "" {
		text = m.obstacle(h, true)
	}
	if text != "" {
		m.refuse(h, entry.KindDischarge, CodePreconditionFailed, text)
		return
	}
	m.commit(h)
	for i := range settles {
		if x := &settles[i]; h.session.mustRequeue(entry.Outcome(x.Outcome)) {
			x.Outcome = uint8(entry.Released)
		}
	}
	m.dischargeSettlements(h.session.vhost, settles)
	m.reply(h, entry.KindDischarge, false)
}

// settledOn is a settlement in an AMQP 1.0 transaction, with the channel that has its deliveries.
type settledOn struct {
	on *channel
	settled
	Until   int64
	Remarks []byte
}

func (x *settledOn) count() int { return int(x.Last + 1 - min(x.First, x.Last+1)) }

// settles decodes the settlements of a Discharge, or returns the reason why one is invalid.
func (m *Machine) settles(of *session, b []byte) (list []settledOn, text string) {
	deliveries := 0
	for len(b) > 0 {
		var x entry.Modify
		rest, err := entry.Decode(b, &x)
		if err != nil {
			return nil, err.Error()
		}
		b = rest
		s := of
		if x.Session != 0 && of.exact() {
			s = m.partOf(of, x.Session)
		} else if x.Session != 0 {
			s = m.sessionOf(&x.Ref)
		}
		var on *channel
		if s != nil {
			on = s.channel(x.Channel)
		}
		if on == nil || on.Dead {
			return nil, "a link with a delivery of the transaction has been detached: retry the transaction"
		}
		for tag := x.First; tag <= x.Last; tag++ {
			deliveries++
			if deliveries > m.bounds.transacted && m.has(feature.SessionLimits) {
				return nil, m.transactionsFullText()
			}
			m.steps += stepsVisit
			if !on.unsettled(tag) {
				return nil, fmt.Sprintf("delivery %d of the transaction was already settled or requeued: retry the transaction", tag)
			}
		}
		what := settled{Outcome: uint8(m.outcomeOf(x.Outcome)), First: x.First, Last: x.Last}
		list = append(list, settledOn{on, what, x.Until, x.Remarks})
	}
	return list, ""
}

// obstacle returns why a commit would lose one of the transaction's messages, or "". With needsRoutes,
// an unroutable mandatory message counts as lost.
func (m *Machine) obstacle(h *channel, needsRoutes bool) string {
	if m.tooOld(h) {
		return tooOldText
	}
	v := h.session.vhost
	added := map[uint64]struct{ messages, bytes uint64 }{}
	for i := range h.Pending {
		p := &h.Pending[i]
		there := p.Wait > 0
		for _, id := range p.Routes {
			q := v.queueByID(uint32(id))
			if q == nil {
				continue
			}
			there = true
			earlier := added[id]
			length := int64(q.ready.Len()) + q.scheduled().count + int64(earlier.messages)
			atLimit := q.set.Overflow != settings.DropHead && q.set.MaxLength != none && length >= q.set.MaxLength
			if q.refuses(earlier.bytes+p.Body) || atLimit {
				return "a message of the transaction is refused: " + v.named("queue", q.Name) + " is full"
			}
			earlier.messages++
			if m.has(feature.RefusedCommits) {
				earlier.bytes += p.Body
			}
			added[id] = earlier
		}
		if needsRoutes && p.Mandatory && !there {
			return "a message of the transaction is unroutable: check its address and the bindings"
		}
	}
	return ""
}
