package migration

import (
	"context"
	"maps"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// orphanGrace is how long a copy outlasts its original. An application that moves may be about to use it.
const orphanGrace = 5 * time.Second

// mirror declares at each broker the exchanges, queues and bindings that appear at the other. It remembers
// the objects that both have had, to tell a new object from one that was deleted at one broker.
type mirror struct {
	*pair
	exchanges map[string]bool
	queues    map[string]*twins
	bindings  map[binding]*twins
}

// twins is the record of an object that both brokers have had.
type twins struct {
	copyAt side      // the broker at which only the migration has declared it, or neither
	seen   time.Time // when both last had it
}

func newMirror(p *pair) *mirror {
	return &mirror{p, map[string]bool{}, map[string]*twins{}, map[binding]*twins{}}
}

func (m *mirror) adjust(s *survey) {
	m.forget(s)
	for _, from := range sides {
		for _, x := range s.at[from].exchanges {
			// An auto-delete exchange is copied with its first binding, so that the copy ends too. A built-in
			// one cannot be copied, which matters only if it has a binding.
			if !x.AutoDelete && !strings.HasPrefix(x.Name, "amq.") && !m.exchanges[x.Name] {
				m.exchanges[x.Name] = m.copyExchange(s, from.other(), x.Name)
			}
		}
		for name := range s.at[from].queues {
			if q := s.at[from].half(name); q != nil && s.selected[name] {
				m.adjustQueue(s, from, q)
			}
		}
		for b := range s.at[from].bindings {
			if b.Kind != toQueue || (s.selected[b.Destination] && s.hasBothHalves(b.Destination)) {
				m.adjustBinding(s, from, b)
			}
		}
	}
}

func (s *survey) hasBothHalves(name string) bool {
	return s.at[there].half(name) != nil && s.at[here].half(name) != nil
}

// forget drops the records of objects that neither broker has, and of bindings that went with their queue.
func (m *mirror) forget(s *survey) {
	a, b := s.at[there], s.at[here]
	maps.DeleteFunc(m.exchanges, func(name string, _ bool) bool { return a.exchanges[name] == nil && b.exchanges[name] == nil })
	maps.DeleteFunc(m.queues, func(name string, _ *twins) bool { return a.half(name) == nil && b.half(name) == nil })
	maps.DeleteFunc(m.bindings, func(x binding, _ *twins) bool {
		return (!a.bindings[x] && !b.bindings[x]) || (x.Kind == toQueue && !s.hasBothHalves(x.Destination))
	})
}

func (m *mirror) adjustQueue(s *survey, from side, q *queue) {
	to := from.other()
	known := m.queues[q.Name]
	status := m.routeStatus(routeID{q.Name, neither})
	consumed := status.halves[from].consumers > 0
	if known != nil && known.copyAt == from && (consumed || status.received[from]) {
		known.copyAt = neither
	}
	switch {
	case s.at[to].queues[q.Name] != nil && known == nil:
		m.queues[q.Name] = &twins{neither, s.begun}
	case s.at[to].queues[q.Name] != nil:
		known.seen = s.begun
	case known == nil, q.temporary() && (consumed || known.copyAt == to), m.emptied() == from && q.Messages > 0:
		if m.copyQueue(s, to, q) {
			m.queues[q.Name] = &twins{to, s.begun}
		}
	case known.copyAt == from && s.begun.Sub(known.seen) > orphanGrace && (q.AutoDelete || !q.Durable):
		// When a subscription ends, a single broker drops its messages too.
		if discard := q.AutoDelete && !q.Durable; discard || q.Messages == 0 {
			m.deleteCopy(m.ctx, from, q, discard)
		}
	}
}

// deleteCopy deletes a queue that no application has consumed from, unless it expires. Without discard, a
// queue with messages stays.
func (m *mirror) deleteCopy(ctx context.Context, at side, q *queue, discard bool) {
	if !q.expires() {
		m.deleteUnused(ctx, at, q.Name, discard)
	}
}

func (p *pair) deleteUnused(ctx context.Context, at side, name string, discard bool) {
	_ = p.at[at].declare.Do(ctx, func(ch *amqp.Channel) error { // the broker refuses if the queue is in use after all
		_, err := ch.QueueDelete(name, true, !discard, false)
		return err
	})
}

// deleteUnusedCopies deletes the empty copies of transient auto-delete queues, which would otherwise fill without end.
func (m *mirror) deleteUnusedCopies(ctx context.Context) {
	s := m.last.Load()
	for name, known := range m.queues {
		if known.copyAt == neither || s == nil {
			continue
		}
		if q := s.at[known.copyAt].half(name); q != nil && q.AutoDelete && !q.Durable {
			m.deleteCopy(ctx, known.copyAt, q, false)
		}
	}
}

func (m *mirror) adjustBinding(s *survey, from side, b binding) {
	to := from.other()
	known := m.bindings[b]
	switch {
	case s.at[to].bindings[b] && known == nil:
		m.bindings[b] = &twins{neither, s.begun}
	case s.at[to].bindings[b]:
		known.seen = s.begun
	case known == nil, known.copyAt == to && s.endsByItself(from, b):
		if m.bind(s, to, b) {
			m.bindings[b] = &twins{to, s.begun}
		}
	case known.copyAt == from && s.begun.Sub(known.seen) > orphanGrace:
		m.unbind(m.ctx, from, b)
	}
}

// endsByItself reports whether a broker may remove a binding without anybody's request, with its destination.
func (s *survey) endsByItself(at side, b binding) bool {
	if b.Kind == toQueue {
		return s.at[at].queues[b.Destination].temporary()
	}
	return s.at[at].exchanges[b.Destination].AutoDelete
}
