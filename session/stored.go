package session

import (
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session/auth"
)

// Stored names a queue, an exchange or a binding that validation now refuses, but that an earlier
// release may have created.
type Stored struct {
	Vhost string
	Name  string // of the queue or exchange, which is a binding's destination
	Queue bool
	// The following fields are set only for a binding.
	Binding     bool
	Source, Key string
	Arguments   []byte
}

// In reports whether the queue, exchange or binding exists in the state machine.
func (x Stored) In(m *core.View) (there bool) {
	switch {
	case x.Binding:
		return slices.ContainsFunc(m.BindingsFrom(x.Vhost, x.Source, x.Name, x.Queue), func(b core.BindingInfo) bool {
			return b.Key == x.Key && string(b.Arguments) == string(x.Arguments)
		})
	case x.Queue:
		_, there = m.Queue(x.Vhost, x.Name)
	default:
		_, there = m.ExchangeType(x.Vhost, x.Name)
	}
	return there
}

// stored reports whether the object that cmd would create exists already.
func (s *Session) stored(cmd entry.Addressed) bool {
	bound := func(b *entry.Binding, toQueue bool) bool {
		return s.has(Stored{Name: b.Destination, Queue: toQueue, Binding: true, Source: b.Source, Key: b.Key, Arguments: b.Arguments})
	}
	switch x := cmd.(type) {
	case *entry.ExchangeDeclare, *entry.QueueDeclare:
		return s.exists(objectsOf(cmd)[0])
	case *entry.QueueBind:
		return bound(&x.Binding, true)
	case *entry.ExchangeBind:
		return bound(&x.Binding, false)
	}
	return false
}

func (s *Session) exists(o object) bool {
	return s.has(Stored{Name: o.name, Queue: o.kind == auth.Queue})
}

func (s *Session) has(x Stored) bool {
	x.Vhost = s.vhost
	return s.group.contents.Has(x)
}
