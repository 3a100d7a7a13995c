package lookups

import (
	"errors"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// The answers to these queries depend on an amount of state that clients control. The replica
// therefore reads them in portions.
var (
	heldFromQuery   = groups.NewServedQuery[names, []string]("held-from")
	bindingsBetween = groups.NewServedQuery[bindingEnds, []core.BindingInfo]("bindings-between")

	sessionQueues = groups.NewServedQuery[sessionIn, core.SessionQueues]("session-queues")
)

type sessionIn struct {
	Vhost   string
	Session uint64
}

func readSessionQueues(r *groups.Replica, x sessionIn) (core.SessionQueues, error) {
	all := core.SessionQueues{Own: map[string][]core.BindingInfo{}}
	var exclusive []string
	err := errors.Join(
		r.ViewPortions(func(m *core.View, at *core.Place) {
			exclusive = append(exclusive, m.ExclusiveQueues(x.Session, at, groups.Portion)...)
		}),
		r.ViewPortions(func(m *core.View, at *core.Place) {
			all.Consumed = append(all.Consumed, m.ConsumedQueues(x.Session, at, groups.Portion)...)
		}))
	for _, queue := range exclusive {
		if err == nil {
			all.Own[queue], err = ReadBindings(r, func(m *core.View, at *core.Place) []core.BindingInfo {
				return m.BindingsTo(x.Vhost, queue, true, at, groups.Portion)
			})
		}
	}
	if err != nil {
		return all, err
	}
	err = r.ViewPortions(func(m *core.View, at *core.Place) {
		for _, b := range m.SubscribedBindings(x.Session, at, groups.Portion) {
			all.Own[b.Destination] = append(all.Own[b.Destination], b)
		}
	})
	return all, err
}

// readHeldFrom returns the queues from which a named session has unsettled deliveries, sorted. x
// has the vhost, user, owner and key.
func readHeldFrom(r *groups.Replica, x names) (queues []string, err error) {
	err = r.ViewPortions(func(m *core.View, at *core.Place) {
		queues = append(queues, m.HeldQueues(x[0], x[1], x[2], x[3], at, groups.Portion)...)
	})
	slices.Sort(queues)
	return slices.Compact(queues), err
}

func readBindingsBetween(r *groups.Replica, x bindingEnds) ([]core.BindingInfo, error) {
	return ReadBindings(r, func(m *core.View, at *core.Place) []core.BindingInfo {
		portion := m.BindingsTo(x.Vhost, x.Destination, x.ToQueue, at, groups.Portion)
		return slices.DeleteFunc(portion, func(b core.BindingInfo) bool { return b.Source != x.Source })
	})
}

// ReadBindings reads bindings in several reads and merges the results, in which a binding may occur
// twice.
func ReadBindings(r *groups.Replica, read func(*core.View, *core.Place) []core.BindingInfo) ([]core.BindingInfo, error) {
	var portions [][]core.BindingInfo
	err := r.ViewPortions(func(m *core.View, at *core.Place) { portions = append(portions, read(m, at)) })
	list := slices.Concat(portions...)
	slices.SortFunc(list, core.BindingInfo.Compare)
	return slices.CompactFunc(list, func(a, b core.BindingInfo) bool { return a.Compare(b) == 0 }), err
}
