package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// This file reports the incidents of a message on its way to its queues.

// bindingsNamed is the number of bindings that explain an unroutable message.
const bindingsNamed = 10

// focus sets the message that the following incidents of routing concern.
func (o *observation) focus(c Content) {
	o.routed = c
	o.repeated = false
}

// observePublish reports a publish. h is nil if the publish is ignored.
func (m *Machine) observePublish(h *channel, x *entry.Publish, loc message.Loc) {
	o := m.observer
	c := Content{Loc: loc, Size: uint32(len(x.Record))}
	var s *session
	if h != nil {
		s = h.session
	} else if s = m.session[x.Session]; s == nil {
		return
	}
	if h != nil && x.Fragmented {
		c.Parts = h.Parts
	}
	o.focus(c)
	c.Record = x.Record
	published := Incident{
		Kind: IncidentPublished, Content: c, DedupID: x.DedupID, Trace: x.Trace, Publisher: s.actor(0), ClientID: s.clientID(),
	}
	if o.wants(s.vhost, nil, published) {
		var r message.Record
		_ = message.ParseRecord(x.Record, &r) // a malformed record is reported as refused
		mode := ""
		if h != nil && h.Tx {
			mode = ", in a transaction"
		} else if h != nil && h == m.standIn.channel {
			mode = ", as the will of a connection that had ended"
		} else if h != nil && !h.Confirm {
			mode = ", without confirms"
		}
		if x.Retain {
			mode += ", with the retain flag"
		}
		o.explain(s.actor(0), "published to %s with the key '%s'%s", exchangeText(string(r.Exchange)), r.RoutingKey, mode)
	}
	if h == nil {
		o.routing(IncidentRefused, s.vhost, nil, "ignored, because its channel had failed or its connection had ended")
	}
}

// routing reports an incident of the message that is being routed. q may be nil.
func (o *observation) routing(kind IncidentKind, v *vhost, q *queue, text string) {
	if o.routed.Loc != 0 && o.wants(v, q, Incident{Kind: kind, Content: o.routed}) {
		o.explain(Actor{}, "%s", text)
	}
}

// recognised reports a publish that a named session's deduplication has stopped.
func (o *observation) recognised(v *vhost, known dedupResult) {
	if known == isTooOld {
		o.routing(IncidentRefused, v, nil, "refused: "+tooOldText)
		return
	}
	o.routing(IncidentDuplicate, v, nil, "refused as a duplicate: its session had already published this id or sequence number")
}

// screened reports a message whose key an exchange remembers.
func (o *observation) screened(v *vhost) {
	o.repeated = true
	o.routing(IncidentDuplicate, v, nil, "refused as a duplicate: a deduplicating exchange had already seen its "+headerDeduplication)
}

// turnedAway reports a message that a full queue rejects.
func (o *observation) turnedAway(q *queue) {
	if o.wants(q.vhost, q, Incident{Kind: IncidentRefused, Content: o.routed}) {
		o.explain(Actor{}, "refused, because the queue was full (%s)", q.lengthLimits())
	}
}

// unroutable reports a message that has reached no queue, with the bindings of its exchange.
func (o *observation) unroutable(v *vhost, exchange string, returned bool) {
	if o.repeated || !o.wants(v, nil, Incident{Kind: IncidentUnroutable, Content: o.routed}) {
		return
	}
	outcome := "dropped"
	if returned {
		outcome = "returned to its publisher"
	}
	o.explain(Actor{}, "unroutable, and %s: %s", outcome, v.bindingsText(exchange))
}

// bindingsText describes the bindings of an exchange that has found no queue for a message.
func (v *vhost) bindingsText(exchange string) string {
	x := v.exchange[exchange]
	switch {
	case exchange == "":
		return "no queue had the routing key as its name"
	case x == nil:
		return exchangeText(exchange) + " did not exist"
	case len(x.from) == 0:
		return exchangeText(exchange) + " had no bindings"
	}
	var list []string
	for _, b := range x.from[:min(len(x.from), bindingsNamed)] {
		text := fmt.Sprintf("'%s' to '%s'", b.Key, b.info(v).Destination)
		if len(b.Arguments) > 0 {
			text += fmt.Sprintf(" with %.100s", fmt.Sprint(message.TableOf(b.Arguments)))
		}
		list = append(list, text)
	}
	slices.Sort(list)
	if more := len(x.from) - len(list); more > 0 {
		list = append(list, fmt.Sprintf("and %d more", more))
	}
	return exchangeText(exchange) + " had only the bindings " + strings.Join(list, ", ")
}

// deadLettered reports that a dead letter leaves its queue for its exchange.
func (o *observation) deadLettered(v *vhost, x *delayedRow) {
	if o.wants(v, v.queue[x.Queue], Incident{Kind: IncidentDeadLettered, Content: o.routed, Queue: x.From, Private: true}) {
		o.explain(Actor{}, "dead-lettered to %s", exchangeText(x.Exchange))
	}
}

// lostLetter reports a dead letter that enters no queue.
func (o *observation) lostLetter(v *vhost, x *delayedRow, full, cycle bool) {
	switch {
	case full:
		o.routing(IncidentDropped, v, v.queue[x.Queue], "dropped, because its dead-letter queue was full")
	case cycle:
		o.routing(IncidentDropped, v, v.queue[x.Queue], "dropped, because dead-lettering had formed a cycle")
	default:
		o.unroutable(v, x.Exchange, false)
	}
}

// delayed reports that a message begins to wait, or is set aside for another fragment.
func (o *observation) delayed(group uint64, x *delayed) {
	v := x.vhost
	incident := Incident{Kind: IncidentDelayed, Content: x.content(v)}
	if x.To != 0 {
		incident.Kind = IncidentLeft
		incident.Handover = Handover{From: group, To: x.To, Number: x.ID}
	}
	switch {
	case x.isUnread() || !o.wants(v, v.queue[x.Queue], incident):
	case x.To != 0:
		o.explain(Actor{}, "pulled by the fragment in group %d", x.To)
	default:
		o.explain(Actor{}, "%s for %d ms", x.purpose(), x.Until-v.header.Stamp)
	}
}

// pulled reports a message from another fragment. q is nil if the message enters no queue.
func (o *observation) pulled(group uint64, v *vhost, q *queue, x *entry.PullAccept, c Content) {
	if o.wants(v, q, Incident{Kind: IncidentArrived, Content: c, Handover: Handover{From: x.From, To: group, Number: x.Sequence}}) {
		o.explain(Actor{}, "arrived from the fragment in group %d", x.From)
	}
	o.focus(c)
	if q == nil {
		o.routing(IncidentDeleted, v, nil, "deleted, because its queue no longer existed in this fragment")
	}
}

// relocated reports that all messages of a moving vhost leave a group or arrive at it.
func (o *observation) relocated(kind IncidentKind, group uint64, v *vhost, move uint64) {
	if !o.covers(v) {
		return
	}
	text := "left group %d with its vhost"
	if kind == IncidentArrived {
		text = "arrived in group %d with its vhost"
	}
	o.survey(v, func(q *queue, x Incident) bool {
		x.Kind = kind
		x.Handover = Handover{Move: move, Number: x.Number}
		if o.wants(v, q, x) {
			o.explain(Actor{}, text, group)
		}
		return false
	})
}
