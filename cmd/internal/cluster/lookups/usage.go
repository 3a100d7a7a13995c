package lookups

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// sessionsAtOnce is the number of sessions that one read examines while it blocks a group.
const sessionsAtOnce = 1024

// usageTimeout is how long a new connection or channel waits for the count of its user's
// connections and channels on other nodes.
const usageTimeout = 2 * time.Second

var usageOf = groups.NewServedQuery[usageRequest, usage]("usage")

type usageRequest struct {
	User   string
	Except uint64 // the node whose clients are not counted
	// Owner identifies the user among several with the same name. ByOwner is always set: without it, a node of the
	// previous release would count by name.
	ByOwner bool
	Owner   string
}

type usage struct{ Connections, Channels int }

func readUsage(r *groups.Replica, x usageRequest) (sum usage, err error) {
	err = r.ViewPortions(func(m *core.View, at *core.Place) {
		sessions, channels := m.HeldByOwner(x.User, x.Owner, x.Except, at, sessionsAtOnce)
		sum.Connections += sessions
		sum.Channels += channels
	})
	return sum, err
}

// UsageElsewhere counts a user's connections and channels on other nodes. A group that does not
// respond counts as empty, so that its outage does not block clients of other groups.
func (s *Service) UsageElsewhere(user, owner string) (connections, channels int) {
	ctx, cancel := context.WithTimeout(context.Background(), usageTimeout)
	defer cancel()
	ids := slices.DeleteFunc(slices.Clone(s.groups.Data()), s.groups.LeaderlessElsewhere)
	answers, _ := usageOf.AskEach(ctx, s.groups, ids, usageRequest{User: user, Except: s.groups.Self(), ByOwner: true, Owner: owner})
	for _, x := range answers {
		connections += x.Connections
		channels += x.Channels
	}
	return connections, channels
}
