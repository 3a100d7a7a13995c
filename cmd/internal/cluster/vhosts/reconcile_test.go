package vhosts

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestAnInterruptedCreationAndDeletionAreFinished(t *testing.T) {
	groupstest.Run(t, 3, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		for _, n := range c.Nodes {
			n.Tasks.Start(Task(n.Set, n.Log, func() bool { return true }))
		}
		held := func(n *groupstest.Node) bool {
			return slices.ContainsFunc(HeldByGroup(n.Set)[groupstest.Data], func(v core.HeldVhost) bool { return v.ID == "id" })
		}
		c.Apply(groups.System, &entry.VhostPut{ID: "id", Name: "v", Groups: 1})
		if held(c.Nodes[0]) {
			t.Error("the task has not left the request time to finish")
		}
		c.Await("the data group has the vhost", held)
		c.Apply(groups.System, &entry.VhostBury{ID: "id"})
		c.Await("the data group has deleted the vhost", func(n *groupstest.Node) bool { return !held(n) })
	})
}
