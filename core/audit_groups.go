//go:build assertions

package core

import (
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/grouping"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// countGroups derives a queue's message groups from its messages, and checks that none has two holders.
func (a *audit) countGroups(q *queue) map[uint64]*grouping.Info {
	all := map[uint64]*grouping.Info{}
	of := func(number uint64) *grouping.Info {
		key := q.groupOf(number)
		if all[key] == nil {
			all[key] = &grouping.Info{Key: key}
		}
		return all[key]
	}
	q.ready.Each(func(r ready.Ref) {
		g := of(r.Number)
		if g.Waiting == 0 {
			g.First = r.Number
		}
		note, _ := q.notes.Get(r.Number)
		drains := g.Waiting == 0 && q.groups.Info(g.Key).Drains
		a.must((note.Turn == math.MaxUint64) == drains, "queue %s: #%d stores a wrong drain", q.Name, r.Number)
		g.Waiting++
	})
	for x := range q.vhost.delayedAfter(0) {
		if x.gone || x.Queue != q.ID {
			continue
		}
		if x.Died == 0 && !x.Scheduled && q.groupOf(x.Number) != grouping.NoKey {
			of(x.Number).Retries++
		}
	}
	q.vhost.sessions.each(func(s *session) {
		for _, h := range s.channels {
			h.flight.Each(func(_ uint64, r *ledger.Record) {
				if r.Queue != q.ID || r.Flags&flagNoAck != 0 || q.groupOf(r.Number) == grouping.NoKey {
					return
				}
				g, holder := of(r.Number), holderOf(h, r.Consumer)
				a.must(g.Flying == 0 || g.Holder == holder, "queue %s: the group of #%d is at %v and %v",
					q.Name, r.Number, g.Holder, holder)
				g.Holder = holder
				g.Flying++
			})
		}
	})
	return all
}

// groups compares the index of a queue's message groups with its messages.
func (a *audit) groups(q *queue) {
	same(a, q.groups != nil, q.grouped(), "queue %s has an index of groups", q.Name)
	same(a, q.set.GroupKey != "", q.grouped(), "queue %s has the settings of groups", q.Name)
	if !q.grouped() {
		return
	}
	alike := slices.DeleteFunc(slices.Collect(q.vhost.queues.all()), func(x *queue) bool { return x.set.GroupKey != q.set.GroupKey })
	same(a, q.vhost.groupSources[q.set.GroupKey], len(alike), "queues with the key %s", q.set.GroupKey)
	counted := a.countGroups(q)
	for key, want := range counted {
		got := q.groups.Info(key)
		a.must(!got.Drains || got.Flying+got.Retries > 0, "queue %s: a free group drains", q.Name)
		got.Drains = false
		got.Since = 0
		if got.Flying == 0 {
			got.Holder = grouping.Holder{}
		}
		same(a, got, *want, "queue %s: a group", q.Name)
		a.must(want.Flying <= q.set.GroupInFlight, "queue %s: a group has %d messages in flight", q.Name, want.Flying)
	}
	delete(counted, grouping.NoKey)
	same(a, q.groups.Len(), len(counted), "groups of %s", q.Name)
}

// groupsServe checks that no group has a message for a consumer that waits with credit.
func (a *audit) groupsServe(c *consumer) {
	q := c.queue
	for _, g := range a.countGroups(q) {
		if q.groups.Info(g.Key).Drains {
			continue
		}
		isOpen := g.Flying == 0 || (g.Flying < q.set.GroupInFlight && g.Holder == holderOf(c.channel, c.Number))
		a.must(g.Waiting == 0 || g.Retries > 0 || !isOpen, "queue %s: %s waits with credit for #%d", q.Name, c.Tag, g.First)
	}
}
