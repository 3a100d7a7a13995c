package standby

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
)

// synchronousAges asks a replica, because the gate of another node knows a group only while it has clients there.
var synchronousAges = groups.NewServedQuery[string, map[string]time.Duration]("link.synchronous-for")

func (s *Site) synchronousAges(r *groups.Replica, standby string) (map[string]time.Duration, error) {
	return s.gate.SynchronousFor(r.ID, standby), nil
}

// SynchronousSince returns, by vhost, the time from which all confirms have waited for a standby.
func (s *Site) SynchronousSince(standby string) map[string]time.Time {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	byGroup, failed := synchronousAges.AskEach(ctx, s.groups, s.groups.Data(), standby)
	if len(failed) > 0 { // that group may have a fragment of any vhost
		return nil
	}
	all := map[string]time.Time{}
	for _, ages := range byGroup {
		for vhost, age := range ages {
			if since := time.Now().Add(-age); since.After(all[vhost]) {
				all[vhost] = since
			}
		}
	}
	return all
}
