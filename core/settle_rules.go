package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
)

// RabbitMQ has changed more than once how a quorum queue treats a requeued message. entry.QuorumRules
// restores the older rules for a whole group. They concern only the deliveries that a consumer has
// given back. A requeue by the broker or by basic.recover, on which bridges rely, never counts as a
// nack and keeps the order.

// byConsumer is a flag on the outcomes Released and Modified, which only the state machine sets: a
// consumer has given the delivery back while an older rule was in force. Open transactions and
// deferred settlements store it.
const byConsumer entry.Outcome = 1 << 5

// QuorumRules returns the rules of the group's quorum queues.
func (m *View) QuorumRules() entry.QuorumRules { return m.header.Rules }

func (m *Machine) applyQuorumRules(x *entry.QuorumRules) {
	if m.has(feature.OlderQuorumRules) {
		m.header.Rules = *x
		m.touch(&m.header)
	}
}

// outcomeOf returns the outcome with which the state machine carries out a client's settlement.
func (m *Machine) outcomeOf(said entry.Outcome) entry.Outcome {
	outcome := said.Fate()
	if !requeues(outcome) || said&entry.ByBroker != 0 {
		return outcome
	}
	if rules := &m.header.Rules; rules.NackCounts || rules.RequeueToBack {
		return outcome | byConsumer
	}
	return outcome
}

func requeues(outcome entry.Outcome) bool {
	outcome &^= byConsumer
	return outcome == entry.Released || outcome == entry.Modified
}

// deliveryLimit returns the queue's delivery limit, or none.
func (q *queue) deliveryLimit() int64 {
	if rules := &q.vhost.header.Rules; q.set.DefaultLimit && rules.HasLimit {
		return max(rules.Limit, none)
	}
	return q.set.DeliveryLimit
}

// countsAsFailure reports whether a requeue with an outcome is a failed delivery in this queue.
func (q *queue) countsAsFailure(outcome entry.Outcome) bool {
	if outcome == entry.Released|byConsumer {
		return q.set.Quorum && q.vhost.header.Rules.NackCounts
	}
	return outcome&^byConsumer == entry.Modified
}

// requeuesAtBack reports whether a requeued message goes behind the queue's other messages. An expired
// message keeps its place, because only the head of a queue expires. So does a message of a group.
func (q *queue) requeuesAtBack(r *ready.Ref, outcome entry.Outcome) bool {
	header := q.vhost.header
	if outcome&byConsumer == 0 || !header.Rules.RequeueToBack || !q.set.Quorum || q.deliveryLimit() != none || q.grouped() {
		return false
	}
	at := q.expiresAt(r)
	return at == 0 || at > header.Stamp
}

// renumber gives a message that is about to return to its queue the vhost's next number, by which the
// queue sorts it last. The message keeps its history, expiry, message group and deduplication key.
func (m *Machine) renumber(q *queue, old *ready.Ref) ready.Ref {
	v := q.vhost
	v.Messages++
	m.touch(v)
	r := ready.Ref{Number: v.Messages, Loc: old.Loc, Size: old.Size}
	h, parts := q.historyOf(old), slices.Clone(v.partsOf(old))
	m.steps += stepsLetter
	m.live.Add(r.Loc, r.Size)
	m.live.AddParts(parts)
	m.restore(q, &r, &h, parts)
	if old.Flags&flagNoted != 0 {
		note := ready.Note{Number: r.Number, Expires: h.Expires, Body: q.bodyOf(old)}
		note.Group = q.groupOf(old.Number)
		q.addNote(&m.context, &r, note)
		m.passKeyOn(q, old.Number, r.Number)
	}
	m.dispose(v, q, old)
	return r
}
