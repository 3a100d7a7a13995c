package health

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/diskspeed"
)

// PeerDisks returns the state of the disks of the other members whose reports are current.
func (c *Cluster) PeerDisks() (peers []diskspeed.Peer) {
	for _, m := range c.answering() {
		serves := m.Report.NotReady == "" && m.Fault == nil && !m.Proxy && !m.Draining
		peers = append(peers, diskspeed.Peer{ID: m.ID, Serves: serves, Report: m.Report.DiskSpeed})
	}
	return peers
}

// whyAvoided returns the reason why load balancers should send new clients elsewhere, or "".
func (c *Cluster) whyAvoided() string {
	if !c.DiskSpeed.Avoided {
		return ""
	}
	return "this node's disk is slow: new clients should use another node"
}

func slowDisk(f *Facts) []api.Problem {
	if !f.DiskSpeed.Slow {
		return nil
	}
	p := api.Problem{
		ID: api.ProblemDiskSlow, Severity: api.Warning, Node: f.name(), What: "Slow disk on " + f.name(),
		Why: fmt.Sprintf("Syncs have been slow for at least 15 seconds, and now take %v, so the node's clients wait. ", f.DiskSpeed.Sync()),
		Remedy: "Check the volume of the data directory for faults, exhausted I/O limits and other users. " +
			"If it stays slow, move the node to a faster volume or replace the node.",
	}
	switch {
	case f.NotReady != "":
		p.Why += sentence("The node is not ready: " + f.NotReady)
	case f.DiskSpeed.Avoided:
		p.Why += "The node leaves its leaderships to faster nodes, and asks load balancers to send new clients there."
	default:
		p.Why += "No other node is known to be faster, so this one keeps its leaderships and takes new clients."
	}
	return []api.Problem{p}
}
