//go:build assertions

package core

import (
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/route"
)

func sameUses(a, b []filterUse) bool {
	return slices.EqualFunc(a, b, func(x, y filterUse) bool { return x.Filter.Filter == y.Filter.Filter && x.count == y.count })
}

// topics checks the indexes of a vhost's subscriber sessions, retained messages and wills.
func (a *audit) topics(v *vhost) {
	for _, l := range []*storedMessages{&v.retained, &v.wills} {
		inOrder(a, &l.series, func(x *storedMessage) uint64 { return x.ID }, "stored messages")
		l.each(func(x *storedMessage) { a.must(l.find(x.Name) == x, "stored message %q is not found", x.Name) })
		a.must(l.byName == nil || l.byName.Len() == l.len(), "the index of stored messages has extra elements")
		var counted storedMessages
		l.each(func(x *storedMessage) { counted.count(new(x.storedMessageRow), 1) })
		a.must(l.bytes == counted.bytes && maps.Equal(l.usage, counted.usage), "the shares are %v, counted %v", l.usage, counted.usage)
	}
	a.must(v.retained.len() <= a.m.bounds.retained, "%d messages are retained", v.retained.len())
	v.wills.each(func(x *storedMessage) {
		s := v.subscribers[x.Name]
		connected := s != nil && s.Left == 0
		a.must(x.Due != 0 || connected || v.tearingDown() || v.suspended(), "the will of %q would never be published", x.Name)
	})
	noLocal, scans := 0, map[uint32][]*subscription{}
	rebuilt := vhost{router: route.New()}
	v.sessions.each(func(s *session) {
		if s.subscriber == nil {
			return
		}
		bytes := 0
		for _, x := range s.subscriber.subscriptions {
			bytes += subscriptionBytes(&x.Subscription)
			noLocal += count(x.NoLocal)
			if !x.gone {
				rebuilt.indexFilter(&x.Subscription, 1)
			}
			scans[x.Into] = append(scans[x.Into], x)
		}
		same(a, s.subscriber.bytes, bytes, "size of the subscriptions of session %d", s.ID)
		byBinding := slices.SortedFunc(slices.Values(s.subscriber.subscriptions), compareBindings)
		a.must(slices.Equal(s.subscriber.byBinding, byBinding), "session %d has the wrong subscriptions by binding", s.ID)
	})
	for q := range v.queues.all() {
		noLocal += count(q.set.NoLocal != "")
		a.must(slices.Equal(q.scanning(), scans[q.ID]), "queue %s has the wrong scans", q.Name)
	}
	same(a, v.noLocal, noLocal, "no-local queues and subscriptions")
	a.must(maps.EqualFunc(v.filters, rebuilt.filters, sameUses), "the index of filters differs from the subscriptions")
	same(a, v.oddFilters, rebuilt.oddFilters, "filters that are not plain")
	same(a, v.sizeLimits, rebuilt.sizeLimits, "subscriptions with a size limit")
	for key, s := range v.subscribers {
		a.must(!s.gone && s.Key == key, "subscriber %q has ended", key)
	}
}
