package remotegate

import (
	"context"
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
)

func TestAWaitEndsOnlyWhenTheStandbyHasTheEntries(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		const data = groupstest.Data
		serving, asking := c.Nodes[0], c.Nodes[1]
		s := New(serving.Set, serving.Gate)
		proxy := New(asking.Set, asking.Gate)
		c.Start()
		groupstest.Must(t, serving.Node().TransferLeader(t.Context(), data, serving.Self()))
		groupstest.Must(t, serving.Node().Change(t.Context(), data, replication.Demote, asking.Self(), ""))
		groupstest.Must(t, serving.Node().RetireReplica(t.Context(), data, asking.Self()))
		c.Await("one node has no replica", func(*groupstest.Node) bool { return asking.Replica(data).Remote() })
		if _, err := proxy.serveAwait(asking.Replica(data), []byte(groupstest.Vhost)); !errors.Is(err, groups.ErrLater) {
			t.Errorf("a node without a replica answers for the standby: %v", err)
		}
		groupstest.Must(t, s.AwaitStandby(t.Context(), 9, groupstest.Vhost)) // an unknown group has nothing to wait for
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
			remote = proxy.AwaitStandby(ctx, data, groupstest.Vhost)
			return s.AwaitStandby(ctx, data, groupstest.Vhost), remote
		}
		if local, remote := wait(); local == nil || remote == nil {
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
