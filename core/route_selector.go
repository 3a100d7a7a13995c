package core

import (
	"bytes"
	"fmt"

	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/selector"
	"github.com/understudy-mq/understudy/internal/feature"
)

// selectorOf returns the selector in the arguments of a binding from exchange x, or nil.
func (v *vhost) selectorOf(x *exchange, args message.Table) (*selector.Selector, error) {
	if x.Type == route.JMSTopic {
		return selector.ParseErlang(text(args, selector.ErlangArgument))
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
func (m *Machine) checkSelector(v *vhost, b *binding, args message.Table) error {
	s, err := v.selectorOf(b.source, args)
	if (s != nil || err != nil) && m.has(feature.ChargedSelectors) {
		m.steps += stepsSelector * min(len(b.Arguments), selector.LengthMax)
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
