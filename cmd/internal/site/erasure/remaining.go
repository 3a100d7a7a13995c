package erasure

import (
	"context"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// namedMax limits the places that a request names.
const namedMax = 20

type expiredSearch struct {
	Vhost  string
	Before int64 // Unix ms
}

var (
	expiredIn = groups.NewListing("expired messages", func(m *core.View, x expiredSearch, at *core.Place, limit int) []string {
		return m.Overdue(x.Vhost, x.Before, at, limit)
	})
	orphansOf = groups.NewListing("deliveries of deleted queues",
		func(m *core.View, vhost string, at *core.Place, limit int) []core.DeliveryInfo {
			return m.Deliveries(vhost, core.Held{Queue: core.DeletedQueues}, at, limit)
		})
)

// findRemaining adds the places of a vhost to a request at which the state still holds messages that look removed. They are
// stored with the request, because their content stays in the files even if they are released before the nodes are done.
func (q *request) findRemaining(ctx context.Context, set *groups.Set, group uint64, vhost string) error {
	add := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); len(q.Remaining) < namedMax && !slices.Contains(q.Remaining, text) {
			q.Remaining = append(q.Remaining, text)
		}
	}
	err := expiredIn.Each(ctx, set, group, expiredSearch{vhost, set.Now(group).UnixMilli()}, groups.Portion, func(queues []string) {
		for _, name := range queues {
			add("Queue %q of vhost %q has expired messages behind others: consume those, or purge the queue.", name, vhost)
		}
	})
	if err != nil {
		return err
	}
	return orphansOf.Each(ctx, set, group, vhost, groups.Portion, func(deliveries []core.DeliveryInfo) {
		for _, d := range deliveries {
			kind, name := "connection", d.Connection
			if d.Session != "" {
				kind, name = "session", d.Session
			}
			add("The %s %q of vhost %q has unacknowledged messages of a deleted queue: close it.", kind, name, vhost)
		}
	})
}
