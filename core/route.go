package core

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/selector"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The headers CC and BCC carry additional routing keys (RabbitMQ's sender-selected distribution).
// The stored content keeps both; Render removes BCC from a delivery.

// routeCopies routes a publish by its routing key and the keys in its CC and BCC headers.
func (v *vhost) routeCopies(cx *context, p *publication) (Code, string) {
	cx.steps += len(p.record.Properties) / 8 // the cost of parsing the properties
	keys, code, text := cx.allKeys(p)
	if code == CodeOK {
		p.routes = v.router.RouteAll(p.record.Exchange, keys, p.fieldsFor(v), p.routes[:0])
	}
	return code, text
}

// allKeys returns the routing key of a publish and the keys in its CC and BCC headers, or a refusal.
func (g *groupWide) allKeys(p *publication) (keys [][]byte, code Code, text string) {
	table, n := p.parseHeaders(), 0
	keys = [][]byte{p.record.RoutingKey}
	for _, name := range route.CopyHeaders {
		value, ok := table.Get(name)
		if !ok {
			continue
		}
		more, isArray := value.([]any)
		if !isArray {
			return nil, CodePreconditionFailed,
				fmt.Sprintf("invalid message: header '%s' is a %s, not an array", name, message.TypeName(value))
		}
		n += len(more)
		if code, text := g.checkCopies(n); code != CodeOK {
			return nil, code, text
		}
		for _, key := range more {
			if text, ok := key.(string); ok {
				keys = append(keys, []byte(text))
			}
		}
	}
	return keys, CodeOK, ""
}

// The router sees a message's headers and, if any exchange or binding needs them, its properties as
// one table. The properties come first, under names that start with route.PropertyPrefix.

// hashedProperties are the valid values of an exchange's hash-property argument.
var hashedProperties = []string{"correlation_id", "message_id", "timestamp"}

// hashedProperty is the property that an exchange's arguments name, "" for none.
func hashedProperty(arguments message.Table) string {
	if name := arguments.Text(settings.ArgumentHashProperty); slices.Contains(hashedProperties, name) {
		return name
	}
	return ""
}

// hashed returns the field that a hashing exchange with these arguments hashes, or "" for the
// routing key.
func (v *vhost) hashed(arguments message.Table) string {
	if name := hashedProperty(arguments); name != "" && v.has(feature.HashByProperty) {
		return route.PropertyPrefix + name
	}
	return arguments.Text(settings.ArgumentHashHeader)
}

// fieldsFor returns the function with which the router reads the headers of a publish.
// They include its properties only if the vhost routes by them. Without feature.HashByProperty, a
// name with route.PropertyPrefix is an ordinary header.
func (p *publication) fieldsFor(v *vhost) func() message.Table {
	if v.has(feature.HashByProperty) && v.router.ReadsProperties() {
		return p.fields
	}
	return p.headers
}

func (p *publication) parseFields() message.Table { return route.Fields(&p.record) }

// selectorOf returns the selector in the arguments of a binding from exchange x, or nil.
func (v *vhost) selectorOf(x *exchange, args message.Table) (*selector.Selector, error) {
	if x.Type == route.JMSTopic {
		return selector.ParseErlang(args.Text(selector.ErlangArgument))
	}
	value, ok := args.Get(selector.Argument)
	if !ok || !v.has(feature.BindingSelectors) {
		return nil, nil
	}
	text, isText := value.(string)
	switch {
	case !isText:
		return nil, fmt.Errorf("invalid type '%s' for arg '%s'", message.TypeName(value), selector.Argument)
	case !x.Type.Selects():
		return nil, fmt.Errorf("arg '%s' is not supported by exchanges of type '%s', which route to only one binding: remove it, or use another type", selector.Argument, x.Type)
	}
	return selector.Parse(text)
}

// checkSelector validates a new binding's selector, if it has one, and charges the work of parsing it.
func (b *binding) checkSelector(cx *context, v *vhost, args message.Table) error {
	s, err := v.selectorOf(b.source, args)
	if (s != nil || err != nil) && cx.has(feature.ChargedSelectors) {
		cx.steps += stepsSelector * min(len(b.Arguments), selector.LengthMax)
	}
	return err
}

// configureBinding passes a binding's selector to the router. An invalid selector predates
// feature.BindingSelectors. It is ignored and filters nothing.
func (v *vhost) configureBinding(b *binding) {
	if b.source.Type != route.JMSTopic && !bytes.Contains(b.Arguments, []byte(selector.Argument)) {
		return
	}
	args, _ := message.ParseTable(b.Arguments) // the bind has validated the arguments
	if s, err := v.selectorOf(b.source, args); s != nil && err == nil {
		v.router.Select(b.Source, b.dest(), b.Key, args, s)
	}
}

// Decide reports whether a message satisfies a selector, by the same rules as for a binding, and
// whether a LIKE reached its limit and counted as false.
func Decide(s *selector.Selector, r *message.Record) (matches, gaveUp bool) {
	return route.Matches(s, route.Fields(r))
}
