package groups

import "github.com/understudy-mq/understudy/core"

// The queries that several packages ask. Others are declared where they are used.

// Object names a queue or an exchange.
type Object struct{ Vhost, Name string }

// Found is the result of a lookup.
type Found[T any] struct {
	Value T
	OK    bool
}

// Find wraps a lookup's value and its found flag in one struct, so that a query can return both.
func Find[T any](value T, ok bool) Found[T] { return Found[T]{value, ok} }

// Each of these queries calls the method of core.View with the same name.
var (
	Queue        = NewQuery("queue", func(m *core.View, x Object) Found[core.QueueInfo] { return Find(m.Queue(x.Vhost, x.Name)) })
	ExchangeType = NewQuery("exchange-type", func(m *core.View, x Object) Found[string] { return Find(m.ExchangeType(x.Vhost, x.Name)) })
	HeldVhosts   = NewQuery("held-vhosts", func(m *core.View, _ struct{}) []core.HeldVhost { return m.HeldVhosts() })
	// Link queries a group's current state of replication between clusters. Set.Link may be outdated
	// for a group without a local replica.
	Link = NewQuery("link", func(m *core.View, _ struct{}) core.Link { return m.Link() })
)
