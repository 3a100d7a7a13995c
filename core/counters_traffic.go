package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/settings"
)

func kindOfQueue(name string, s *settings.Queue) QueueKind {
	switch {
	case s.Quorum:
		return QueueQuorum
	case s.Stream:
		return QueueStream
	case isReplies(name):
		return QueueReplies
	}
	return QueueClassic
}

// counters returns the counters for the session's vhost, node and protocol.
func (s *session) counters() *Traffic {
	if s.counted == nil || s.counted.Node != s.Node {
		s.findCounters()
	}
	return s.counted
}

// findCounters is the slow path of counters, which the compiler can therefore inline. A session that
// publishes the broker's reports gets counters that no listing includes.
func (s *session) findCounters() {
	s.counted = s.vhost.countersOf(s.Node, s.protocol())
	if s.reports() {
		s.counted = &Traffic{Counters: Counters{Node: s.Node}}
	}
}

func (v *vhost) countersOf(node uint64, p entry.Protocol) *Traffic {
	for _, t := range v.counted {
		if t.Node == node && t.Protocol == p {
			return t
		}
	}
	t := &Traffic{Counters: Counters{Node: node}, Protocol: p}
	v.counted = append(v.counted, t)
	return t
}

// countersOfKind returns the counters for a queue's kind. A deleted queue, which is nil, counts as classic.
func countersOfKind(t *Traffic, q *queue) *QueueCounters {
	if q == nil {
		return &t.ByKind[QueueClassic]
	}
	return &t.ByKind[q.kind]
}

// exchangeCounters returns the counters of the exchange through which a publish was
// routed.
func (v *vhost) exchangeCounters(p *publication) *ExchangeCounters {
	if x := v.exchange[string(p.record.Exchange)]; x != nil {
		return &x.counters
	}
	return &v.defaultExchange
}

// countRefusal takes back the confirm that countPublish has counted for a publish's
// exchange.
func countRefusal(h *channel, p *publication) {
	if h.Confirm && len(p.cmd.Queue) == 0 {
		h.session.vhost.exchangeCounters(p).Confirmed--
	}
}

// countUnroutable counts a publish at its exchange as returned or dropped.
func (v *vhost) countUnroutable(p *publication, returned bool) {
	if c := v.exchangeCounters(p); returned {
		c.Returned++
	} else {
		c.Dropped++
	}
}

// deadLetteredOf returns the counters for a queue with a dead-letter exchange. A deleted queue, which is nil,
// counts as classic.
func deadLetteredOf(d *DeadLetters, q *queue, why annotation.Reason) *Buried {
	switch {
	case q == nil:
		return &d[QueueClassic][StrategyAtMostOnce]
	case q.set.DeadNoLoss && why != annotation.MaxLength:
		return &d[q.kind][StrategyAtLeastOnce]
	}
	return &d[q.kind][StrategyAtMostOnce]
}

func countDeadLettered(d *DeadLetters, q *queue, why annotation.Reason) {
	b := &d[q.kind][StrategyDisabled]
	if q.set.DeadLetters {
		b = deadLetteredOf(d, q, why)
	}
	b.Count(why)
}

// countDelayed counts a delayed message's bytes, and adds n to the number at its exchange if it waits at one.
func (v *vhost) countDelayed(x *delayed, n int) {
	x.countBytes(&v.sizes, n)
	if x.Queue != 0 || x.Died != 0 {
		return
	}
	if v.delayedAt == nil {
		v.delayedAt = map[string]int{}
	}
	v.delayedTotal += n
	if x.Restored {
		v.delayedRestored += n
	}
	v.delayedAt[x.Exchange] += n
	if v.delayedAt[x.Exchange] == 0 {
		delete(v.delayedAt, x.Exchange)
	}
}

// Traffic is like Counters, but returns an element for each node and protocol, and details the dead
// letters.
func (m *View) Traffic(vhost string) (list []Traffic, letters DeadLetters) {
	v := m.vhost[vhost]
	if v == nil {
		return nil, letters
	}
	for _, counted := range v.counted {
		list = append(list, counted.Summed())
	}
	return list, v.deadLettered
}
