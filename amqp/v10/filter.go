package v10

import (
	"slices"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/core/selector"
)

// The descriptors of a selector of JMS among the filters of a source.
const (
	selectorSymbol amqp10.Symbol = "apache.org:selector-filter:string"
	selectorCode   uint64        = 0x468C00000004
)

// streamFilters are RabbitMQ's filters of streams, and the arguments by which a consumer of AMQP 0-9-1 says the same.
var streamFilters = map[amqp10.Symbol]string{
	"rabbitmq:stream-offset-spec":      "x-stream-offset",
	"rabbitmq:stream-filter":           "x-stream-filter",
	"rabbitmq:stream-match-unfiltered": "x-stream-match-unfiltered",
}

// expressions are the descriptors of filters that RabbitMQ's streams have and ours do not.
var expressions = []any{
	amqp10.Symbol("amqp:properties-filter"), uint64(0x173),
	amqp10.Symbol("amqp:application-properties-filter"), uint64(0x174),
	amqp10.Symbol("amqp:sql-filter"), uint64(0x120),
}

// mayBeStream says whether a source is a stream, or a queue that this node may not have heard of yet.
func (r *receiver) mayBeStream(at *place) bool {
	q, there := r.opts.Look.Queue(r.vhost, at.queue)
	return q.Stream != nil || !there && !at.declare && !at.own && !at.subscription
}

// arguments are those of the link's consumer.
func (l *inLink) arguments() []byte {
	if l.asks == nil {
		return nil
	}
	return message.AppendTable(nil, l.asks)
}

// filter takes what a source asks for, and answers what of it is in effect: those of streams, and a selector where a queue is bound for
// the link. Clients do not look whether it is, so where it cannot be the link is refused.
func (l *inLink) filter(asked amqp10.Map, stream bool) (effective amqp10.Map, f *fault) {
	for _, p := range asked {
		x, _ := p.Value.(amqp10.Described)
		if name, _ := x.Descriptor.(amqp10.Symbol); stream && streamFilters[name] != "" {
			l.asks = append(l.asks, convert.Table(amqp10.Map{{Key: streamFilters[name], Value: x.Value}})...)
			effective = append(effective, p)
			continue
		}
		if stream && slices.ContainsFunc(expressions, func(d any) bool { return d == x.Descriptor }) {
			return nil, refuse(notImplemented, "a stream has no filter expressions: publish with the annotation x-stream-filter-value, and ask for rabbitmq:stream-filter")
		}
		text, isText := x.Value.(string)
		if x.Descriptor != any(selectorSymbol) && x.Descriptor != any(selectorCode) || isText && text == "" {
			continue
		}
		switch {
		case !isText:
			return nil, refuse(invalidField, "a selector that is no string")
		case l.at.exchange == "":
			return nil, refuse(notImplemented, "a queue has no selectors for its consumers: receive from a topic, or bind a queue of your own to an exchange with the argument %s", selector.Argument)
		}
		if _, err := selector.Parse(text); err != nil {
			return nil, refuse(invalidField, "%v", err)
		}
		l.at.selector = text
		effective = append(effective, p)
	}
	return effective, nil
}

// bindingArguments are those with which a link's queue is bound.
func (p *place) bindingArguments() []byte {
	if p.selector == "" {
		return nil
	}
	return message.AppendTable(nil, message.Table{{Key: selector.Argument, Value: p.selector}})
}
