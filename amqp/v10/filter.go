package v10

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/core/selector"
)

// streamFilters maps RabbitMQ's stream filters to the equivalent consumer arguments of AMQP 0-9-1.
var streamFilters = map[amqp10.Symbol]string{
	"rabbitmq:stream-offset-spec":      "x-stream-offset",
	"rabbitmq:stream-filter":           "x-stream-filter",
	"rabbitmq:stream-match-unfiltered": "x-stream-match-unfiltered",
}

// mayBeStream reports whether a source is a stream, or a queue that this node may not have heard of
// yet.
func (r *receiver) mayBeStream(at *place) bool {
	q, there := r.look.Queue(r.vhost, at.queue)
	return q.Stream != nil || (!there && at.queue != "" && !at.declare && !at.own && !at.subscription)
}

// arguments returns the encoded arguments of the link's consumer.
func (l *inLink) arguments() []byte {
	if l.asks == nil {
		return nil
	}
	return message.AppendTable(nil, l.asks)
}

// filter applies the filters of a link's source. Clients do not check which ones the broker's
// attach confirms, so a filter that would have no effect refuses the link.
func (r *receiver) filter(l *inLink, source *wire.Source) *fault {
	seen := map[string]bool{}
	for _, p := range source.Filter {
		if p.Value == nil {
			continue
		}
		x, _ := p.Value.(amqp10.Described)
		kind, f := r.applyFilter(l, x)
		if f == nil && seen[kind] {
			f = refuse(invalidField, "the source has more than one %s: combine them", kind)
		}
		if seen[kind] = true; f != nil {
			// This error text begins like the one that RabbitMQ's client libraries raise.
			f.text = fmt.Sprintf("the filters do not match those that the source can apply: filter %.64q: %s", fmt.Sprint(p.Key), f.text)
			return f
		}
	}
	if l.expressions != nil {
		l.asks = append(l.asks, message.Field{Key: core.ArgumentSelection, Value: digest(string(amqp10.Append(nil, source.Filter)))})
	}
	l.requireStream()
	return nil
}

// applyFilter puts one filter into effect and returns its kind.
func (r *receiver) applyFilter(l *inLink, x amqp10.Described) (kind string, f *fault) {
	name, _ := x.Descriptor.(amqp10.Symbol)
	expression := slices.IndexFunc(expressionKinds, func(k expressionKind) bool { return describedAs(x, k.name, k.code) })
	switch {
	case describedAs(x, "apache.org:selector-filter:string", 0x468C00000004):
		return "selector", l.readSelector(x.Value)
	case describedAs(x, "apache.org:no-local-filter:list", 0x468C00000003):
		if l.at.noLocal = true; l.at.exchange == "" || (l.at.subscription && r.container == "") {
			return "", refuse(notImplemented, "no-local is only for subscribers of a topic, and durable ones need a container-id")
		}
		return "no-local filter", nil
	case (streamFilters[name] != "" || expression >= 0) && (l.browses || !r.mayBeStream(&l.at)):
		return "", refuse(notImplemented, "only a stream has this filter: leave it out, or receive from a stream")
	case streamFilters[name] != "":
		argument := convert.Table(amqp10.Map{{Key: streamFilters[name], Value: x.Value}})
		if len(argument) == 0 {
			return "", refuse(invalidField, "its value has the wrong type")
		}
		l.asks = append(l.asks, argument...)
		return string(name), nil
	case expression >= 0:
		return string(expressionKinds[expression].name), l.addExpression(expressionKinds[expression], x.Value)
	}
	return "", refuse(notImplemented, "it is not implemented: the filters are JMS selectors, no-local and those of streams")
}

// readSelector applies a link's JMS selector, which filters either a topic subscriber's binding or
// the messages of a queue browser.
func (l *inLink) readSelector(value any) *fault {
	text, isText := value.(string)
	switch {
	case !isText:
		return refuse(invalidField, "a selector must be a string")
	case text == "":
		return nil
	case l.at.exchange == "" && !l.browses:
		return refuse(notImplemented, "a queue has no selectors for its consumers: receive from a topic, or bind a queue of your own to an exchange with the argument %s", selector.Argument)
	}
	s, err := selector.Parse(text)
	if err != nil {
		return refuse(invalidField, "%v", err)
	}
	if l.at.selector = text; l.browses {
		l.selector = s
	}
	return nil
}

// bindingArguments returns the encoded arguments for binding a link's queue.
func (p *place) bindingArguments() []byte {
	if p.selector == "" {
		return nil
	}
	return message.AppendTable(nil, message.Table{{Key: selector.Argument, Value: p.selector}})
}
