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

// LongUnacked sets the age from which a delivery counts as long unacknowledged.
func LongUnacked(is time.Duration) { longUnacked = is }

// RowsAtOnce exports the size of a listing's portions to the tests.
const RowsAtOnce = rowsAtOnce

// Control exports Cluster.control to the tests.
func (c *Cluster) Control(ctx context.Context, vhost string, cmd entry.Command, shows func(*Cluster) bool) error {
	return c.control(ctx, vhost, cmd, shows)
}

// RunsAdminSessions reports whether the admin API has a session in a vhost.
func (c *Cluster) RunsAdminSessions(vhost string) bool {
	return slices.ContainsFunc(c.sessions(newPace(), vhost), func(s core.SessionInfo) bool { return s.Connection == adminSessionName })
}

// Watched returns a copy of c that calls the function before between the successive reads of a
// listing.
func (c *Cluster) Watched(before func()) *Cluster {
	w := c.For(context.Background())
	w.portionHook = before
	return w
}

// QueueRefs returns the queues of a vhost, or of all vhosts for "", sorted by vhost and name.
func (c *Cluster) QueueRefs(vhost string) []api.QueueRef {
	refs, _, _ := c.PickQueues(api.QueuePick{Vhosts: c.vhostsToList(vhost), Match: func(string) bool { return true }, Max: math.MaxInt})
	return refs
}
