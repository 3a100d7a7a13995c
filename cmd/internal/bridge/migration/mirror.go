package migration

import (
	"context"
	"maps"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
)

// orphanGrace is how long a copy outlasts its original. An application that moves may be about to use it.
const orphanGrace = 5 * time.Second

// mirror declares at each broker the exchanges, queues and bindings that appear at the other. Its record tells a new
// object from one that was deleted at one broker.
type mirror struct {
	*pair
	record  *record
	objects [2]agreed.Objects           // of the current survey, before the mirror's changes
	missing map[agreed.Object]time.Time // since when one broker lacks an object that both have had
	idle    map[string]bool             // the queues that had no consumer after the other broker had lost them
	watched map[string]bool             // the transient queues at RabbitMQ whose node cannot stop without ending the pair
	begun   bool                        // it has had a survey
}

func newMirror(p *pair, record *record) *mirror {
	return &mirror{pair: p, record: record, missing: map[agreed.Object]time.Time{}, idle: map[string]bool{}, watched: map[string]bool{}}
}

func copyAt(s side) agreed.Copy { return agreed.Copy(s) }

func (m *mirror) adjust(s *survey) {
	m.objects = [2]agreed.Objects{s.at[there].objects(), s.at[here].objects()}
	m.record.Adopt(m.objects[there])
	m.forget(s)
	for _, from := range sides {
		for _, x := range s.at[from].exchanges {
			// An auto-delete exchange is copied with its first binding, so that the copy ends too. A built-in
			// one cannot be copied, which matters only if it has a binding.
			if !x.AutoDelete && !strings.HasPrefix(x.Name, "amq.") {
				m.adjustExchange(s, from, x)
			}
		}
		for name := range s.at[from].queues {
			if q := s.at[from].half(name); q != nil && s.selected[name] {
				m.adjustQueue(s, from, q)
			}
		}
		for b := range s.at[from].bindings {
			if b.Kind != toQueue || (s.selected[b.Destination] && s.at[from].half(b.Destination) != nil) {
				m.adjustBinding(s, from, b)
			}
		}
	}
	m.begun = true
}

// save stores the record, unless no survey has adjusted it.
func (m *mirror) save(ctx context.Context) {
	if m.begun {
		m.saveRecord(ctx, m.record)
	}
}

// isLeftByTrial reports whether an object stays in this cluster for now. At RabbitMQ it would collect production's messages.
func (m *mirror) isLeftByTrial(o agreed.Object, from side, needed func() bool) bool {
	if from != here || m.record.Entries[o.Key()].Copy != agreed.OfTrial || needed() {
		return false
	}
	m.notes.add(o, o.String()+" is from a trial, so RabbitMQ gets it only once it serves a consumer here: delete it if it is unused")
	return true
}

// leadsToConsumer reports whether the messages of a binding can reach a consumer at its broker. passed has the
// exchanges on the way.
func (m *mirror) leadsToConsumer(s *survey, at side, b binding, passed map[string]bool) bool {
	if b.Kind == toQueue {
		return m.consumed(b.Destination, at) || s.at[at].queues[b.Destination].Exclusive
	}
	if passed[b.Destination] {
		return false
	}
	passed[b.Destination] = true
	for next := range s.at[at].bindings {
		if next.Source == b.Destination && m.leadsToConsumer(s, at, next, passed) {
			return true
		}
	}
	return false
}

func (s *survey) hasBothHalves(name string) bool {
	return s.at[there].half(name) != nil && s.at[here].half(name) != nil
}

// forget drops the records of objects that neither broker has.
func (m *mirror) forget(s *survey) {
	m.record.Forget(agreed.Kind.Topology, m.objects[there], m.objects[here])
	maps.DeleteFunc(m.missing, func(o agreed.Object, _ time.Time) bool {
		return (m.objects[there][o] == 0) == (m.objects[here][o] == 0)
	})
	maps.DeleteFunc(m.idle, func(name string, _ bool) bool { return m.missing[queueObject(name)].IsZero() })
	maps.DeleteFunc(m.watched, func(name string, _ bool) bool { return s.at[here].queues[name] == nil })
	if m.begun {
		return
	}
	// A restart of RabbitMQ drops its transient exchanges, and the applications that have moved do not declare them again.
	lost := func(o agreed.Object, exchange string) {
		x := s.at[here].exchanges[exchange]
		if x != nil && !x.Durable && s.at[there].exchanges[exchange] == nil && m.record.Entries[o.Key()].Run == m.o.Run {
			delete(m.record.Entries, o.Key())
		}
	}
	for o := range m.objects[here] {
		lost(o, o.Exchange)
		if o.Kind == agreed.Exchange || o.DestinationKind == "exchange" {
			lost(o, o.Name)
		}
	}
}

// isNew reports whether a broker that lacks an object has not deleted it. This cluster's deletions after an import
// belong to a trial, and must not reach production.
func isNew(e agreed.Entry, missingAt side) bool {
	return !e.Paired() || (e.Run == agreed.Imported && missingAt == here)
}

// sawBoth records that this migration has seen an object at both brokers.
func (m *mirror) sawBoth(o agreed.Object) {
	if m.objects[there][o] == 0 || m.objects[here][o] == 0 { // it was just copied, or cannot be recorded
		return
	}
	e := m.record.Entries[o.Key()]
	if !e.Paired() {
		e = agreed.Entry{There: m.objects[there][o], Here: m.objects[here][o], Copy: agreed.NoCopy}
	}
	e.Run = m.o.Run
	m.record.Entries[o.Key()] = e
}

// copied records that the mirror has declared an object.
func (m *mirror) copied(o agreed.Object, to side) {
	digest := m.objects[to.other()][o]
	e := agreed.Entry{There: digest, Here: digest, Copy: copyAt(to), Run: m.o.Run}
	if o.Arguments != "" { // a copy whose listing has other values would pass for an unbind, and end its original
		e.Run = agreed.Unwatched
	}
	m.record.Entries[o.Key()] = e
	delete(m.missing, o)
}

// longMissing reports whether a broker has lacked an object for orphanGrace.
func (m *mirror) longMissing(s *survey, o agreed.Object) bool {
	if m.missing[o].IsZero() {
		m.missing[o] = s.begun
	}
	return s.begun.Sub(m.missing[o]) > orphanGrace
}

func (m *mirror) adjustExchange(s *survey, from side, x *exchange) {
	o, to := exchangeObject(x.Name), from.other()
	if s.at[to].exchanges[x.Name] != nil {
		m.sawBoth(o)
	} else if isNew(m.record.Entries[o.Key()], to) && m.copyExchange(s, to, x.Name) {
		m.copied(o, to)
	}
}

// consumed reports whether an application consumes from a half.
func (m *mirror) consumed(name string, at side) bool {
	return m.routeStatus(routeID{name, neither}).halves[at].consumers > 0
}

func (m *mirror) adjustQueue(s *survey, from side, q *queue) {
	o, to := queueObject(q.Name), from.other()
	e := m.record.Entries[o.Key()]
	status := m.routeStatus(routeID{q.Name, neither})
	consumed := m.consumed(q.Name, from)
	if e.Paired() && e.Copy == copyAt(from) && (consumed || status.received[from]) {
		e.Copy = agreed.NoCopy
		m.record.Entries[o.Key()] = e
	}
	if other := s.at[to].queues[q.Name]; other != nil {
		if lock := s.at[to].queues[m.lockName]; to == there && !other.Durable {
			m.watched[q.Name] = lock != nil && lock.Node == other.Node
		}
		m.sawBoth(o)
		return
	}
	orphaned := m.longMissing(s, o) && e.Copy == copyAt(from)
	// A transient queue ends with its node. Taking that for a client's deletion would lose all later publishes at its broker.
	nodeMayHaveStopped := !m.begun || (to == there && !q.Durable && !m.watched[q.Name])
	copyEnded := e.Copy == copyAt(to) && (q.temporary() || nodeMayHaveStopped)
	needed := consumed || copyEnded || (m.emptied() == from && q.Messages > 0)
	// A consumer makes a queue new again, unless it may already have been there at the deletion, or belong to a trial.
	revived := consumed && (m.idle[q.Name] || (e.Run != m.o.Run && e.Run != agreed.Imported))
	switch {
	case m.isLeftByTrial(o, from, func() bool { return needed }):
	case isNew(e, to), needed && (q.temporary() || !q.Durable), revived:
		m.copyHalf(s, to, q)
	case orphaned && (q.AutoDelete || !q.Durable):
		// When a subscription ends, a single broker drops its messages too.
		if discard := q.AutoDelete && !q.Durable && e.Run == m.o.Run; discard || q.Messages == 0 {
			m.deleteCopy(m.ctx, from, q, discard)
		}
	case !consumed && (status.counted || !q.mayHaveConsumers()):
		m.idle[q.Name] = true
	}
}

// copyHalf declares the other half of a queue, whose bindings then count as new. Those of deleted exchanges do not.
func (m *mirror) copyHalf(s *survey, to side, q *queue) {
	if !m.copyQueue(s, to, q) {
		return
	}
	m.copied(queueObject(q.Name), to)
	delete(m.watched, q.Name)
	for _, b := range s.at[to.other()].byQueue[q.Name] {
		if !s.at[to].missesLastingEnd(b, s.at[to.other()]) || isNew(m.record.Entries[exchangeObject(b.Source).Key()], to) {
			delete(m.record.Entries, b.object().Key())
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

func (p *pair) deleteUnused(ctx context.Context, at side, name string, discard bool) (deleted bool) {
	return p.at[at].declare.Do(ctx, func(ch *amqp.Channel) error { // the broker refuses if the queue is in use after all
		_, err := ch.QueueDelete(name, true, !discard, false)
		return err
	}) == nil
}

// deleteUnusedCopies deletes the empty copies of transient auto-delete queues, which would otherwise fill without end.
func (m *mirror) deleteUnusedCopies(ctx context.Context) {
	s := m.last.Load()
	if s == nil || !m.begun {
		return
	}
	for _, at := range sides {
		for name, q := range s.at[at].queues {
			key := queueObject(name).Key()
			e := m.record.Entries[key]
			unused := e.Paired() && e.Copy == copyAt(at) && e.Run == m.o.Run
			if unused && q.AutoDelete && !q.Durable && !q.expires() && m.deleteUnused(ctx, at, name, false) {
				delete(m.record.Entries, key)
			}
		}
	}
}

func (m *mirror) adjustBinding(s *survey, from side, b binding) {
	o, to := b.object(), from.other()
	e := m.record.Entries[o.Key()]
	switch {
	case s.at[to].bindings[b]:
		m.sawBoth(o)
	case b.Kind == toQueue && s.at[to].half(b.Destination) == nil, e.Paired() && s.at[to].missesLastingEnd(b, s.at[from]):
		// The binding went with one of its ends. If that is declared again, the binding's absence is no request to unbind.
		if e.Paired() && e.Run == m.o.Run && !s.endsByItself(from, b) {
			m.record.Entries[o.Key()] = agreed.Entry{There: e.There, Here: e.Here, Copy: agreed.NoCopy, Run: agreed.Unwatched}
		}
		delete(m.missing, o)
	case m.isLeftByTrial(o, from, func() bool { return m.leadsToConsumer(s, from, b, map[string]bool{}) }):
	case isNew(e, to), m.lostByItself(s, from, b, e):
		if m.bind(s, to, b) {
			m.copied(o, to)
		}
	case e.Run != m.o.Run && e.Run != agreed.Imported: // nobody has watched the deletion, so the operator decides
	case e.Run != agreed.Imported && !m.longMissing(s, o): // an import's stale binding must go before its consumer moves
	case b.Kind == toQueue && e.Run != agreed.Imported && !m.consumed(b.Destination, to):
		// A subscriber that unbinds as it stops may have bound again at the other broker, and not consume there yet.
	case b.Kind != toQueue || !m.mayBeConsumed(b.Destination, from):
		m.unbind(m.ctx, from, b)
	}
}

// mayBeConsumed is consumed with a new count. A consumer may have declared a binding again, which no listing shows, and
// would lose its messages if an older unbind were repeated there.
func (m *mirror) mayBeConsumed(name string, at side) bool {
	if status := m.routeStatus(routeID{name, neither}); status.towards == at.other() || m.consumed(name, at) {
		return m.consumed(name, at) // a count could include the route's own consumer
	}
	_, consumers, err := m.at[at].probe.Count(m.ctx, name)
	return consumers > 0 || err != nil
}

// missesLastingEnd reports whether a broker lacks an end of the other's binding that does not end by itself, or cannot
// show the bindings of its queue.
func (t *topology) missesLastingEnd(b binding, other *topology) bool {
	missing := func(exchange string) bool {
		return t.exchanges[exchange] == nil && !other.exchanges[exchange].AutoDelete
	}
	if b.Kind == toQueue {
		return missing(b.Source) || t.queues[b.Destination].unavailable()
	}
	return missing(b.Source) || missing(b.Destination)
}

// lostByItself reports whether the other broker may have removed a binding without any request, while it is still needed.
func (m *mirror) lostByItself(s *survey, from side, b binding, e agreed.Entry) bool {
	to := from.other()
	switch {
	case !s.endsByItself(from, b):
		return false
	case b.Kind != toQueue:
		return e.Copy == copyAt(to)
	case !s.at[from].queues[b.Destination].AutoDelete: // the mirror sees a half expire, and declares it with its bindings
		return false
	case m.consumed(b.Destination, to): // its consumer has kept that half alive, or has declared the bindings that it needs
		return false
	}
	return m.consumed(b.Destination, from) || e.Copy != copyAt(from)
}

// endsByItself reports whether a broker may remove a binding without anybody's request, with its destination.
func (s *survey) endsByItself(at side, b binding) bool {
	if b.Kind == toQueue {
		return s.at[at].queues[b.Destination].temporary()
	}
	return s.at[at].exchanges[b.Destination].AutoDelete
}
