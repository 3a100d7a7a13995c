package core

import (
	"cmp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/topic"
)

// Keys lose the difference between a slash and a dot, and between '+' and '*'. So a subscription's
// binding only finds the candidates for an MQTT message, and its filter decides. Messages of other
// protocols, and all other bindings, match by their keys.

// TopicOf returns the topic of a message that was published over MQTT.
func TopicOf(r *message.Record) string { return topic.Annotated(string(r.RoutingKey), originalOf(r)) }

// QoSOf returns the QoS with which a retained message was published.
func QoSOf(r *message.Record) uint8 {
	if original := originalOf(r); len(original) > 0 {
		return original[0]
	}
	return 0
}

// originalOf returns the value of a message's topic.Annotation, or nil.
func originalOf(r *message.Record) []byte {
	var h amqp10.Head
	var original amqp10.Binary
	if r.Form != message.FormAMQP091 && amqp10.ParseSections(r.Sections, &h) == nil {
		section, _ := amqp10.Parse(h.DeliveryAnnotations) // nil if it is missing
		annotations, _ := section.(amqp10.Map)
		value, _ := annotations.Get(topic.Annotation)
		original, _ = value.(amqp10.Binary)
	}
	return original
}

// topicOf is TopicOf, charged to the work budget.
func (cx *context) topicOf(r *message.Record) string {
	cx.steps += stepsSession + len(r.Sections)/8
	return TopicOf(r)
}

// routedTopic returns the topic by which a session's publish must be routed, or "" if the routing
// key alone gives the right result.
func (s *session) routedTopic(cx *context, r *message.Record) string {
	if (s.subscriber == nil && s.ID != WillSession) || !cx.has(feature.ExactTopics) {
		return ""
	}
	plainFilters := s.vhost.oddFilters == 0
	if plainFilters && r.Form == message.FormAMQP091 && len(r.RoutingKey) > 0 && r.RoutingKey[0] != '$' {
		return "" // the common case, without an allocation
	}
	name := cx.topicOf(r)
	if plainFilters && topic.IsPlain(name) {
		return ""
	}
	return name
}

// routeTopic sets p.routes to the queues of a publish that is routed by its topic.
func (v *vhost) routeTopic(p *publication) {
	subscribed := func(source string, queue uint32, key string) (belongs, matches bool, steps int) {
		uses := v.filters[subscribedBinding{source, v.queueByID(queue).Name, key}]
		for _, use := range uses {
			matches = v.router.Passes(use.Filter) || matches
		}
		return len(uses) > 0, matches, (1+len(uses))*stepsVisit + len(key)/64
	}
	key := topic.AppendKey(nil, p.topic)
	p.routes = v.router.RouteTopic(p.record.Exchange, key, p.topic, subscribed, p.fieldsFor(v), p.routes[:0])
}

// subscribedBinding identifies the binding of a subscription, whether or not that binding exists.
type subscribedBinding struct{ exchange, queue, key string }

// filterUse counts the subscriptions that have one binding and one filter.
type filterUse struct {
	*route.Filter
	count int
}

func filterOf(x *entry.Subscription) topic.Filter {
	return topic.Filter{Text: topic.FilterOf(x.Name), Narrow: x.Options&entry.OptionNarrow != 0}
}

// compareFilters orders filters by their texts, with the narrow one last.
func compareFilters(use filterUse, f topic.Filter) int {
	rank := func(f topic.Filter) int {
		if f.Narrow {
			return 1
		}
		return 0
	}
	return cmp.Or(strings.Compare(use.Text, f.Text), rank(use.Filter.Filter)-rank(f))
}

// indexFilter adds a subscription to (n = 1) or removes it from (n = -1) the vhost's filters.
func (v *vhost) indexFilter(x *entry.Subscription, n int) {
	filter := filterOf(x)
	if !filter.IsPlain() {
		v.oddFilters += n
	}
	if _, limited := x.SizeLimit(); limited {
		v.sizeLimits += n
	}
	id := subscribedBinding{x.Exchange, x.Queue, x.Key}
	uses := v.filters[id]
	at, known := slices.BinarySearchFunc(uses, filter, compareFilters)
	if !known {
		uses = slices.Insert(uses, at, filterUse{Filter: v.router.Hold(filter)})
	}
	uses[at].count += n
	if uses[at].count == 0 {
		v.router.Release(uses[at].Filter)
		uses = slices.Delete(uses, at, at+1)
	}
	switch {
	case len(uses) == 0:
		delete(v.filters, id)
	case v.filters == nil:
		v.filters = map[subscribedBinding][]filterUse{id: uses}
	default:
		v.filters[id] = uses
	}
	v.tellFilter(id, uses)
}

// tellFilter gives the router a binding's filter, if its subscriptions have exactly one. It must be
// called when the binding is added, and when its filters change.
func (v *vhost) tellFilter(id subscribedBinding, uses []filterUse) {
	var only *route.Filter
	if len(uses) == 1 {
		only = uses[0].Filter
	}
	if q := v.queueByName[id.queue]; q != nil {
		v.router.SetFilter(id.exchange, q.ID, id.key, only)
	}
}

// fleetSteps returns the work of routing a message to all subscriptions of the vhost. A publish may
// take that in addition to the work limit, so that no fleet is too large for a broadcast. The limit on
// bindings bounds it.
func (v *vhost) fleetSteps() int { return route.BindingSteps(min(len(v.filters), len(v.bindings))) }
