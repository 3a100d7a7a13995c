package management

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// LongUnacked changes longUnacked.
func LongUnacked(is time.Duration) { longUnacked = is }

// RowsAtOnce is rowsAtOnce.
const RowsAtOnce = rowsAtOnce

// Control is control.
func (c *Cluster) Control(ctx context.Context, vhost string, cmd entry.Command, shows func(*Cluster) bool) error {
	return c.control(ctx, vhost, cmd, shows)
}

// RunsAdminSessions says whether the admin API has a session in a vhost.
func (c *Cluster) RunsAdminSessions(vhost string) bool {
	return slices.ContainsFunc(c.sessions(newPace(), vhost), func(s core.SessionInfo) bool { return s.Connection == adminSessionName })
}

// Watched is the same cluster over again, which calls before each look into a group's state.
func (c *Cluster) Watched(before func()) *Cluster {
	w := c.For(context.Background())
	w.portionHook = before
	return w
}

// QueueRefs are the queues of one vhost, or with "" of all, by name in each.
func (c *Cluster) QueueRefs(vhost string) []api.QueueRef {
	refs, _, _ := c.PickQueues(api.QueuePick{Vhosts: c.vhostsToList(vhost), Match: func(string) bool { return true }, Max: math.MaxInt})
	return refs
}
