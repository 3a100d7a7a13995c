package management

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
)

func (c *Cluster) placementFacts() health.Placement {
	p := health.Placement{Cluster: c.o.Mover.Cluster(), Running: c.o.Mover.Moves()}
	if err := c.o.Mover.RulesError(); err != nil {
		p.RulesError = err.Error()
	}
	return p
}

// PlacementMetrics returns this node's part in the data groups.
func (c *Cluster) PlacementMetrics() telemetry.Placement {
	self := c.cfg.NodeID
	p := telemetry.Placement{Zone: c.cfg.Zone, Role: c.cfg.Role, ApplyTime: map[uint64]time.Duration{}}
	_, _, p.Draining = c.o.Mover.Member(self)
	for _, r := range c.groups.Locals() {
		p.ApplyTime[r.ID] = r.Raft().ApplyTime()
		if r.ID == groups.System {
			continue
		}
		s := c.groups.Status(r.ID)
		if slices.Contains(s.Voters, self) || slices.Contains(s.Learners, self) {
			p.Replicas++
		}
		if s.Leader == self {
			p.Leaders++
		}
	}
	for _, m := range c.o.Mover.Moves() {
		if m.From == self || m.To == self {
			p.Moves++
		}
	}
	return p
}
