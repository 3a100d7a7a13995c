package core

import (
	"cmp"
	"fmt"

	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// A search of the message history replays the log into a scratch Machine that has an Observer. A
// serving Machine has none, and pays one comparison at each place that would report an incident.
// Observing changes neither the state nor the count of steps.
//
// The location of a message's record identifies the message, because transactions, delays,
// dead-lettering and moves between queues all keep the record.

// IncidentKind is the kind of an event in a message's life.
type IncidentKind uint8

// The kinds of incident. Those from IncidentWaiting on are states, which only Survey reports.
const (
	IncidentPublished IncidentKind = iota
	IncidentRefused
	IncidentDuplicate
	IncidentUnroutable
	IncidentDelayed
	IncidentEnqueued
	IncidentDelivered
	IncidentAcknowledged
	IncidentRequeued
	IncidentRejected
	IncidentExpired
	IncidentDropped
	IncidentDeadLettered
	IncidentPurged
	IncidentDeleted
	IncidentMoved   // to another queue
	IncidentLeft    // for another Raft group
	IncidentArrived // from another Raft group
	IncidentWaiting
	IncidentUnacknowledged
	IncidentPending // delayed, in a transaction or in transit
)

// Incident is an event in a message's life, or its present state.
type Incident struct {
	Kind           IncidentKind
	Content                 // Record is set only for IncidentPublished, and Extra never
	Queue          string   // "" if no queue is involved
	QueueID        uint32   // set with Queue, and for a delivery whose queue no longer exists
	Private        bool     // the queue is exclusive, holds the broker's reports, or no longer exists
	Handover       Handover // set for IncidentLeft and IncidentArrived
	DedupID, Trace []byte   // as in entry.Publish; set for IncidentPublished
	Publisher      Actor    // set for IncidentPublished
	ClientID       string   // of the publisher, the consumer, or the owner of an exclusive queue
}

// Handover has the same value in the group that a message leaves and in the group at which it
// arrives.
type Handover struct {
	From, To uint64 // the groups of a pull; 0 if the whole vhost moves
	Move     uint64 // the move of the vhost; 0 for a pull
	Number   uint64 // the sequence of a pull, or else the message's number
}

// Actor is the client that has caused an incident. The zero value is the broker.
type Actor struct{ User, Connection, Title, Session, Consumer string }

// Observer receives the incidents of one vhost. An Incident is valid only during the call.
type Observer interface {
	// Wants reports whether an incident should be explained and passed to Observe.
	Wants(*Incident) bool
	// Observe receives an incident with its explanation. Only the explanation of an incident without a
	// queue may name queues.
	Observe(x *Incident, by Actor, text string)
	// Requested reports that a user has purged or deleted a queue of a fragmented vhost. Only the
	// first fragment knows the user.
	Requested(kind IncidentKind, queue, user string)
	// QueueDeleted reports the deletion of a queue, even of an empty one.
	QueueDeleted(name string)
}

// observation is the state of a Machine's Observer.
type observation struct {
	Observer
	m        *Machine
	name, id string // of the vhost; an empty id matches any
	incident Incident
	queue    *queue  // of the incident; may be nil
	routed   Content // the message that is being routed
	repeated bool    // an exchange has dropped that message as a duplicate
	removals map[*queue]removal
	expiries map[queued]string // the origins of the TTLs of wanted messages
}

// Observe reports the incidents of a vhost to o from now on. Unless id is empty, other vhosts that
// have had the name are left out.
func (m *Machine) Observe(vhost, id string, o Observer) {
	m.observer = &observation{Observer: o, m: m, name: vhost, id: id, removals: map[*queue]removal{}, expiries: map[queued]string{}}
}

// ObserveAfter continues the observation of an earlier state of the same group.
func (m *Machine) ObserveAfter(earlier *Machine) {
	o := earlier.observer
	m.Observe(o.name, o.id, o.Observer)
	m.observer.expiries = o.expiries
}

// Observing reports whether the group has a vhost with the observed name.
func (m *Machine) Observing() bool { return m.vhost[m.observer.name] != nil }

func (o *observation) covers(v *vhost) bool {
	return v.Name == o.name && (o.id == "" || v.ID == o.id) && !v.hidden()
}

// wants reports whether the Observer wants an incident; explain must then follow. q may be nil.
func (o *observation) wants(v *vhost, q *queue, x Incident) bool {
	if !o.covers(v) {
		return false
	}
	o.queue = q
	if o.incident = x; q != nil {
		o.incident.Queue = q.Name
		o.incident.QueueID = q.ID
		o.incident.Private = q.Owner != 0 || q.Holds != 0
		if q.Owner != 0 {
			o.incident.ClientID = o.m.session[q.Owner].clientID()
		}
	}
	return o.Wants(&o.incident)
}

// explain passes on the incident that the Observer has just asked for.
func (o *observation) explain(by Actor, format string, args ...any) {
	o.Observe(&o.incident, by, fmt.Sprintf(format, args...))
}

func (v *vhost) incidentOf(kind IncidentKind, r *ready.Ref) Incident {
	return Incident{Kind: kind, Content: Content{Number: r.Number, Loc: message.Loc(r.Loc), Size: r.Size, Parts: v.partsOf(r)}}
}

func (x *delayedRow) content(v *vhost) Content {
	c := v.incidentOf(IncidentPending, new(x.ref())).Content
	if x.Queue == 0 {
		c.Parts = x.Parts
	}
	return c
}

func (p *pending) content() Content { return Content{Loc: p.Loc, Size: p.Size, Parts: p.Parts} }

// actor describes a session's client. consumer is a consumer's number, or 0.
func (s *session) actor(consumer uint32) Actor {
	by := Actor{User: s.User, Connection: s.Connection, Title: s.Title, Session: s.Key}
	if c := s.vhost.consumer[consumer]; c != nil {
		by.Consumer = c.Tag
	}
	return by
}

// Survey reports the present state of each message of the observed vhost.
func (m *Machine) Survey() {
	for _, v := range m.vhosts {
		if o := m.observer; o.covers(v) {
			o.survey(v, func(q *queue, x Incident) bool { return o.wants(v, q, x) })
		}
	}
}

// survey passes each message of a vhost to wants, and explains the state of those that are wanted.
func (o *observation) survey(v *vhost, wants func(*queue, Incident) bool) {
	for q := range v.queues.all() {
		place := 0
		q.ready.InOrder(func(r ready.Ref) {
			place++
			if wants(q, v.incidentOf(IncidentWaiting, &r)) {
				o.explain(Actor{}, "waiting, position %d of %d%s%s", place, q.ready.Len(), q.behindGroup(&r), q.obstacle())
			}
		})
	}
	v.eachDelayed(func(x *delayed) {
		c := x.content(v)
		c.Number = cmp.Or(c.Number, heldBack|x.ID)
		if wants(v.queue[x.Queue], Incident{Kind: IncidentPending, Content: c}) {
			o.explain(Actor{}, "%s", x.purpose())
		}
	})
	v.retained.each(func(x *storedMessage) {
		if wants(nil, x.incident(IncidentPending)) {
			o.explain(Actor{}, "retained for new subscriptions")
		}
	})
	v.sessions.each(func(s *session) {
		for _, h := range s.channels {
			h.flight.Each(func(_ uint64, r *ledger.Record) {
				x := v.incidentOf(IncidentUnacknowledged, &r.Ref)
				x.Private = true
				x.ClientID = s.clientID()
				if wants(v.queue[r.Queue], x) {
					o.explain(s.actor(r.Consumer), "held without an acknowledgement")
				}
			})
			for i := range h.Pending {
				if wants(nil, Incident{Kind: IncidentPending, Content: h.Pending[i].content()}) {
					o.explain(s.actor(0), "waiting for its transaction's commit")
				}
			}
		}
	})
}

// obstacle returns a remark on why a queue's ready messages wait, or "".
func (q *queue) obstacle() string {
	switch {
	case q.Paused:
		return "; the queue is paused"
	case q.vhost.fragmented():
		return " in its fragment"
	case q.consumers.len() == 0:
		return "; the queue has no consumer"
	}
	return ""
}

// purpose says why a delayed message waits.
func (x *delayedRow) purpose() string {
	switch {
	case x.To != 0:
		return fmt.Sprintf("in transit to the fragment in group %d", x.To)
	case x.Died != 0:
		return "waiting to be dead-lettered to " + exchangeText(x.Exchange)
	case x.Scheduled:
		return "waiting for its delivery time"
	case x.Queue != 0:
		return "waiting for a delayed retry"
	}
	return "delayed at " + exchangeText(x.Exchange)
}

func exchangeText(name string) string { return "exchange '" + cmp.Or(name, "amq.default") + "'" }
