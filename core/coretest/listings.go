package coretest

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core"
)

// whole reads a complete listing in pages of three, to expose bugs at page boundaries.
func whole[T any](vhost string, read func(vhost string, at *core.Place, limit int) []T) (all []T) {
	for at := (core.Place{}); !at.Ended(); {
		all = append(all, read(vhost, &at, 3)...)
	}
	return all
}

// Queues lists a vhost's queues by name.
func Queues(m *core.View, vhost string) []core.QueueInfo {
	all := whole(vhost, m.Queues)
	slices.SortFunc(all, func(a, b core.QueueInfo) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Exchanges lists a vhost's exchanges by name; the default exchange is "".
func Exchanges(m *core.View, vhost string) []core.ExchangeInfo { return whole(vhost, m.Exchanges) }

// Bindings lists a vhost's bindings by source, destination and key.
func Bindings(m *core.View, vhost string) []core.BindingInfo {
	all := whole(vhost, m.Bindings)
	slices.SortFunc(all, core.BindingInfo.Compare)
	return all
}

// Sessions lists a vhost's sessions by id.
func Sessions(m *core.View, vhost string) []core.SessionInfo { return whole(vhost, m.Sessions) }

// Consumers lists a vhost's consumers by queue name, then by age.
func Consumers(m *core.View, vhost string) []core.ConsumerInfo {
	all := whole(vhost, m.Consumers)
	slices.SortStableFunc(all, func(a, b core.ConsumerInfo) int { return cmp.Compare(a.Queue, b.Queue) })
	return all
}
