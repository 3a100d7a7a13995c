package standby

import (
	"context"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/drain"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/core/entry"
)

// admittingNode is the part of a Node that Admit uses.
type admittingNode struct {
	Node
	served, stopping bool
}

func (admittingNode) ClusterID() string { return groupstest.ClusterID }
func (n admittingNode) Served() bool    { return n.served }
func (n admittingNode) Stopping() bool  { return n.stopping }

func TestOnlyAPrimaryThatMayServeAdmitsClients(t *testing.T) {
	const id = groupstest.ClusterID
	promote := &entry.LinkPromote{Cluster: id, Generation: entry.Generation{Number: 1, Cluster: id}}
	for name, x := range map[string]struct {
		standby, parks, unregistered bool
		cmd                          entry.Command
		node                         admittingNode
		parked                       int64
		admits, waits                bool
	}{
		"a primary":                   {admits: true},
		"a draining primary":          {cmd: &entry.LinkDrain{Cluster: id, Switch: "s", Millis: 60_000}, admits: true},
		"the same without a quorum":   {cmd: &entry.LinkDrain{Cluster: id, Switch: "s", Millis: 60_000}, unregistered: true},
		"a fenced primary":            {cmd: &entry.LinkFence{Cluster: id, Switch: "s"}},
		"a primary without its lease": {cmd: &entry.LinkGuard{Cluster: id, Guard: entry.Guard{Number: 1, Standby: "b"}}},
		"a standby":                   {standby: true},
		"a standby that parks":        {standby: true, parks: true, parked: ParkedMax - 1, waits: true},
		"one that has no room":        {standby: true, parks: true, parked: ParkedMax},
		"one that is stopping":        {standby: true, parks: true, node: admittingNode{stopping: true}},
		"one that is just promoted":   {standby: true, cmd: promote, waits: true},
		"one that has served since":   {standby: true, cmd: promote, node: admittingNode{served: true}, admits: true},
	} {
		groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
			n := c.Nodes[0]
			s := New(Options{Groups: n.Set, Broker: n.Broker, Logger: n.Log, Node: x.node, Drain: drain.New(drain.Options{Groups: n.Set})})
			c.Start()
			if x.standby {
				c.MakeStandby(groups.System)
			}
			if x.cmd != nil {
				groupstest.Must(t, n.ProposeLocal(groups.System, x.cmd))
				groupstest.Settle()
			}
			if x.parks {
				s.cfg.StandbyClients = config.ClientsPark
			}
			s.parked.Store(x.parked)
			n.SetRegistered(groups.System, !x.unregistered)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := s.Admit(ctx); (err == nil) != x.admits || (ctx.Err() != nil) != x.waits {
				t.Errorf("%s: Admit returns %v, and has waited: %v", name, err, ctx.Err() != nil)
			}
		})
	}
}
