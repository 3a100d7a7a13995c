package core

import (
	"bytes"
	"fmt"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/selector"
)

// selectorOf is the selector that a binding from an exchange has in its arguments, nil for none.
func (v *vhost) selectorOf(x *exchange, args message.Table) (*selector.Selector, error) {
	value, ok := args.Get(selector.Argument)
	if !ok || v.header.Level < 2 {
		return nil, nil
	}
	text, isText := value.(string)
	switch {
	case !isText:
		return nil, fmt.Errorf("invalid type '%s' for arg '%s'", typeName(value), selector.Argument)
	case !x.Type.Selects():
		return nil, fmt.Errorf("arg '%s' is not for bindings of an exchange that chooses one of them, as type '%s' does", selector.Argument, x.Type)
	}
	return selector.Parse(text)
}

// configureBinding tells the router of a binding's selector. What is none was there before the feature level that knows selectors, and selects nothing.
func (v *vhost) configureBinding(b *binding) {
	if !bytes.Contains(b.Arguments, []byte(selector.Argument)) {
		return
	}
	args, _ := message.ParseTable(b.Arguments) // they parsed when it was bound
	if s, err := v.selectorOf(b.source, args); s != nil && err == nil {
		v.router.Select(b.Source, b.dest(), b.Key, args, s)
	}
}
