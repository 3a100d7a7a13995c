package occupancy

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestOnlyAHolderOnAnotherNodeIsCheckedAndItsNodeConfirmsIt(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		var all []*Service
		for _, n := range c.Nodes {
			all = append(all, New(Options{Groups: n.Set, Broker: n.Broker, Logger: n.Log, VhostHome: groupstest.Home}))
		}
		c.Start()
		holder := c.Nodes[0].Client("user")
		holder.Apply(&entry.QueueDeclare{Ref: groupstest.Channel, Name: "q", Exclusive: true})
		if all[0].Occupied(groupstest.Vhost, "q") != nil {
			t.Error("a client waits for a holder on its own node")
		}
		wait := all[1].Occupied(groupstest.Vhost, "q")
		if wait == nil {
			t.Fatal("the holder on another node is not found")
		}
		began := time.Now()
		wait(t.Context())
		if waited := time.Since(began); waited >= rollTimeout {
			t.Errorf("the holder was not confirmed for %v", waited)
		}
		holder.End()
		c.Await("the queue is free", func(*groupstest.Node) bool { return all[1].Occupied(groupstest.Vhost, "q") == nil })
	})
}
