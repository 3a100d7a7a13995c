package overtake

import "github.com/understudy-mq/understudy/core/entry"

// Undoes reports whether a held command could take back the effect of a later one.
func Undoes(held, later entry.Command) bool {
	same := func(a, b *entry.Binding) bool {
		return a.Source == b.Source && a.Destination == b.Destination && a.Key == b.Key
	}
	switch x := later.(type) {
	case *entry.QueueBind:
		end, ok := held.(*entry.QueueUnbind)
		return ok && same(&end.Binding, &x.Binding)
	case *entry.ExchangeBind:
		end, ok := held.(*entry.ExchangeUnbind)
		return ok && same(&end.Binding, &x.Binding)
	case *entry.QueueDeclare:
		end, ok := held.(*entry.QueueDelete)
		return ok && end.Name == x.Name
	case *entry.ExchangeDeclare:
		end, ok := held.(*entry.ExchangeDelete)
		return ok && end.Name == x.Name
	}
	return held.Kind() == entry.KindQueuePurge // most other commands can publish or requeue a message
}
