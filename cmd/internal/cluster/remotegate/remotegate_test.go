package remotegate

import (
	"context"
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestAWaitEndsOnlyWhenTheStandbyHasTheEntries(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		const data = groupstest.Data
		asking, serving := c.Nodes[0], c.Nodes[1]
		s := New(serving.Set, serving.Gate)
		c.Start(entry.Level)
		c.Apply(data, &entry.PolicySet{
			Vhost:      groupstest.Vhost,
			Name:       "p",
			ApplyTo:    "vhost",
			Definition: groupstest.Table("link-confirm", "sync"),
		})
		c.Apply(data, &entry.LinkGate{Cluster: groupstest.ClusterID, Standby: "standby", State: entry.GateUp})
		wait := func() (local, remote error) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*awaitTurn)
			defer cancel()
			_, remote = asking.Replica(data).FetchFrom(ctx, serving.Self(), groups.Request{Kind: kindAwait, Body: []byte(groupstest.Vhost)})
			return s.AwaitStandby(ctx, data, groupstest.Vhost), remote
		}
		if local, remote := wait(); local == nil || !errors.Is(remote, groups.ErrLater) {
			t.Errorf("before the standby has the entries: %v, and for another node %v", local, remote)
		}
		for _, group := range serving.All() {
			serving.Gate.Covered("standby", group, serving.Status(group).LastIndex+100)
		}
		if local, remote := wait(); local != nil || remote != nil {
			t.Errorf("after the standby has the entries: %v, and for another node %v", local, remote)
		}
	})
}
