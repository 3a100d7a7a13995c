package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/restoreplan"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// This file reads a vhost out of the replayed state of a backup. Package restoreplan turns the result
// into the items of a restore.

// Salvage adds this group's copy of a vhost to s, and reports whether the group has it. For a
// fragmented vhost, call it in each group, beginning with that of the first fragment.
func (m *View) Salvage(k entry.CopyKey, s *Salvage) bool {
	v := m.copyBy(k)
	if v == nil {
		return false
	}
	x := salvager{s, v, m.group}
	if s.ByName == nil {
		s.ByName = map[string]*restoreplan.Queue{}
		s.Received = map[[2]uint64]uint64{}
		s.Parts = map[uint64][]message.Part{}
		x.addTopology()
	}
	for q := range v.queues.all() {
		x.addQueue(q)
	}
	for q, c := range v.pendingCopies() {
		x.addPendingCopy(q, c)
	}
	v.sessions.each(x.addSession)
	v.eachDelayed(x.addDelayed)
	v.retained.each(x.addRetained)
	for i, from := range v.Fragments.Groups() {
		s.Received[[2]uint64{from, m.group}] = v.pulls.Peers[i].Received
	}
	return true
}

// addTopology adds everything that the fragments of a vhost have in common, except for the queues.
func (x *salvager) addTopology() {
	v := x.v
	x.Limits = entry.VhostLimit{MaxQueues: v.MaxQueues, Connections: v.MaxConnections}
	x.Found.Policies = len(v.policies)
	for _, p := range v.policies {
		pattern := p.Pattern
		if p.ofVhost && x.OwnPattern != "" {
			pattern = x.OwnPattern
		}
		x.Topology = append(x.Topology, restoreplan.CommandItem(&entry.PolicySet{
			Name: p.Name, Pattern: pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Operator: p.Operator, Definition: p.Definition,
		}, 0, 0))
	}
	for _, e := range v.exchanges {
		builtin := Builtin(e.Name)
		if builtin.Name != "" && !builtin.OnDemand {
			continue
		}
		x.Found.Exchanges++
		x.Topology = append(x.Topology, restoreplan.CommandItem(&entry.ExchangeDeclare{
			Name: e.Name, Type: e.typeName(), Passive: builtin.OnDemand,
			Durable: e.Durable, AutoDelete: e.AutoDelete, Internal: e.Internal, Arguments: e.Arguments, Hashing: e.hashing().ForCopy(),
		}, 0, 0))
	}
	for _, b := range v.bindings {
		to := b.info(v).Copy()
		switch {
		case b.queue == nil:
			x.Bindings = append(x.Bindings, restoreplan.CommandItem(&entry.ExchangeBind{Binding: to}, 0, uint8(b.Shuns)))
		case b.queue.Owner == 0 && !isReplies(b.Destination):
			x.Bindings = append(x.Bindings, restoreplan.CommandItem(&entry.QueueBind{Binding: to}, 0, 0))
		}
	}
}

// salvager adds one copy or fragment of a vhost to a Salvage.
type salvager struct {
	*Salvage
	v     *vhost
	group uint64
}

func (x *salvager) addQueue(q *queue) {
	if q.gone || isReplies(q.Name) {
		return
	}
	sum := x.ByName[q.Name]
	if sum == nil {
		sum = salvageQueue(q)
		x.ByName[q.Name] = sum
		x.Queues = append(x.Queues, sum)
	}
	if s := q.stream; s != nil {
		found := restoreplan.Stream{Name: q.Name, Group: x.group, Number: s.number(), Ages: q.set.MaxAge != none}
		for _, closed := range s.closed {
			found.Segments = append(found.Segments, restoreplan.Segment{First: closed.First, Next: closed.Next, Bytes: closed.Bytes})
		}
		found.Segments = append(found.Segments, restoreplan.Segment{First: s.segment.First, Next: s.Next, Bytes: s.segment.Bytes})
		for _, p := range s.positions {
			found.Positions = append(found.Positions, p.Row)
		}
		x.Streams = append(x.Streams, found)
		x.Found.Streamed += s.count
	}
	q.ready.Each(func(r ready.Ref) { x.addMessage(q, r) })
}

func salvageQueue(q *queue) *restoreplan.Queue {
	exclusive := q.Owner != 0
	declare := &entry.QueueDeclare{
		Name: q.Name, Durable: q.Durable || exclusive, AutoDelete: q.AutoDelete && !exclusive,
		Generated: q.Generated || reserved(q.Name), Arguments: q.argumentsForRestore(),
	}
	return &restoreplan.Queue{
		Name: q.Name, Declare: restoreplan.CommandItem(declare, uint8(q.Holds), uint8(q.Shuns)), Paused: q.Paused, Exclusive: exclusive,
		AutoDelete: declare.AutoDelete,
	}
}

// addMessage adds a message of a queue, which is nil if it was deleted.
func (x *salvager) addMessage(q *queue, r ready.Ref) {
	if found, ok := x.messageOf(q, &r); ok {
		x.Messages = append(x.Messages, found)
	}
}

// addPendingCopy adds a confirmed message that had not yet reached its queue.
func (x *salvager) addPendingCopy(q *queue, c pendingCopy) {
	if x.ByName[q.Name] == nil {
		return
	}
	r := ready.Ref{Number: c.number, Loc: uint64(c.loc), Size: uint32(len(c.cmd.Record)), Flags: q.laneOf(c.rank) << priorityShift}
	h := q.historyOf(&r)
	h.Scheduled = route.DeliveryTimeOf(&c.record) > x.v.header.Stamp && x.v.has(feature.ScheduledMessages)
	if ttl := q.ttlOf(c.ttl); ttl != none {
		h.Expires = max(x.v.header.Stamp+ttl, 1)
	}
	if q.set.DeadLetters {
		h.Annotations = annotation.Of(&c.record, c.rank.priority, c.rank.lowest)
	}
	x.Messages = append(x.Messages, x.messageWith(q, &r, c.parts, h))
}

func (x *salvager) messageOf(q *queue, r *ready.Ref) (found restoreplan.Message, ok bool) {
	if q == nil || x.ByName[q.Name] == nil {
		return found, false
	}
	return x.messageWith(q, r, x.v.partsOf(r), q.historyOf(r)), true
}

// messageWith counts a message of a queue that the restore includes, and returns it.
func (x *salvager) messageWith(q *queue, r *ready.Ref, parts []message.Part, h history) restoreplan.Message {
	sum := x.ByName[q.Name]
	sum.Length++
	if parts != nil {
		x.Parts[r.Number] = parts
	}
	h.Expires = x.Expiry(h.Expires)
	h.tracing = tracing{}
	return restoreplan.Message{
		Number: r.Number, Loc: message.Loc(r.Loc), Size: r.Size, Group: uint32(x.group), Queue: sum, History: x.Share(h.append(nil)),
	}
}

// addSession returns a session's unacknowledged messages to their queues.
func (x *salvager) addSession(s *session) {
	if s.parks() {
		x.Found.Sessions++
	}
	for _, h := range s.channels {
		h.flight.Each(func(_ uint64, r *ledger.Record) {
			if q := x.v.queue[r.Queue]; q != nil && (r.Flags&flagNoAck == 0 || s.subscriber == nil) {
				ref := r.Ref
				ref.Flags = ref.Flags&^flagNoAck | flagRedelivered
				x.Found.Unacknowledged++
				x.addMessage(q, ref)
			}
		})
	}
}

func (x *salvager) addDelayed(d *delayed) {
	q := x.v.queue[d.Queue]
	switch {
	case d.To != 0:
		if found, ok := x.messageOf(q, new(d.ref())); ok {
			x.Transit = append(x.Transit, restoreplan.Transit{Message: found, To: d.To, Sequence: d.ID})
		}
	case d.Died != 0 && q == nil:
		x.Found.LostLetters++
	case d.Died != 0:
		x.Found.Letters++
		x.addMessage(q, d.ref())
	case d.Scheduled && x.ByName[q.Name] != nil:
		r := d.ref()
		h := q.historyOf(&r)
		h.Scheduled = true
		x.Messages = append(x.Messages, x.messageWith(q, &r, x.v.partsOf(&r), h))
	case d.Queue != 0:
		x.addMessage(q, d.ref())
	default:
		item := restoreplan.Item{
			Kind: restoreplan.ItemDelayed, Name: d.Exchange, Stamp: d.Until, TTL: none, Shuns: uint8(d.Skips),
			History: (&history{Annotations: d.Annotations.Data}).append(nil),
		}
		if x.Expire {
			item.TTL = d.TTL
		}
		x.Found.Delayed++
		record := message.Part{Loc: d.Loc, Size: d.Size}
		x.Others = append(x.Others, restoreplan.Unread{Item: item, Group: x.group, Record: record, Parts: d.Parts})
	}
}

func (x *salvager) addRetained(r *storedMessage) {
	x.Found.Retained++
	item := restoreplan.Item{Kind: restoreplan.ItemRetained, Stamp: x.Expiry(r.Due)}
	if r.Principal != "" {
		item.Kind = restoreplan.ItemUserRetained
		item.Name = r.Principal
	}
	record := message.Part{Loc: r.Loc, Size: r.Size}
	x.Others = append(x.Others, restoreplan.Unread{Item: item, Group: x.group, Record: record, Parts: r.Parts})
}
