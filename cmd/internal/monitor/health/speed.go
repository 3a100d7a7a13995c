package health

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/nodespeed"
)

// PeerDisks returns the speeds of the other members whose reports are current.
func (c *Cluster) PeerDisks() (peers []nodespeed.Peer) {
	for _, m := range c.answering() {
		serves := m.Report.NotReady == "" && m.Fault == nil && !m.Proxy && !m.Draining
		peers = append(peers, nodespeed.Peer{ID: m.ID, Serves: serves, Report: m.Report.DiskSpeed})
	}
	return peers
}

// whyAvoided returns the reason why load balancers should send new clients elsewhere, or "".
func (c *Cluster) whyAvoided() string {
	switch {
	case c.DiskSpeed.Avoided:
		return "this node's disk is slow: new clients should use another node"
	case c.DiskSpeed.Limps():
		return "this node's processor or network is slow: new clients should use another node"
	}
	return ""
}

func slowParts(f *Facts) (found []api.Problem) {
	if part := f.DiskSpeed.Scheduling; part.Slow {
		found = append(found, api.Problem{
			ID: api.ProblemCPUStarved, Severity: api.Warning, Node: f.name(), What: f.name() + " gets too little processor time",
			Why: fmt.Sprintf("Its process has been interrupted for at least 15 seconds, now for %v at a time. %s",
				part.Wait(), f.avoidance(part.Avoided)),
			Remedy: "Check the host for CPU limits, swapping, stolen time and other busy processes.",
		})
	}
	if part := f.DiskSpeed.Network; part.Shared {
		found = append(found, api.Problem{
			ID: api.ProblemNetworkSlow, Severity: api.Warning, What: "Slow network between the nodes",
			Why:    fmt.Sprintf("Data has been late for at least 15 seconds, now by %v. No node is known to be faster.", part.Wait()),
			Remedy: "Check the network between the nodes for lost packets, bandwidth limits and other traffic.",
		})
	} else if part.Slow {
		found = append(found, api.Problem{
			ID: api.ProblemNetworkSlow, Severity: api.Warning, Node: f.name(), What: "Slow network at " + f.name(),
			Why: fmt.Sprintf("Its data to all other nodes has been late for at least 15 seconds, now by %v. %s",
				part.Wait(), f.avoidance(part.Avoided)),
			Remedy: "Check the host's network for lost packets, bandwidth limits and other traffic.",
		})
	}
	if part := f.DiskSpeed.Standby; part.Slow && part.Millis > 0 {
		found = append(found, api.Problem{
			ID: api.ProblemStandbySlow, Severity: api.Warning, What: "The standby slows down the confirms",
			Why:    fmt.Sprintf("Confirms have waited long for it for at least 15 seconds, and now wait for %v.", part.Wait()),
			Remedy: "On the standby, run: understudy problems. If that names nothing, check the link for lost packets and bandwidth limits.",
		})
	}
	return found
}

// avoidance says what a node with a slow part does about that.
func (f *Facts) avoidance(avoided bool) string {
	switch {
	case f.NotReady != "":
		return sentence("The node is not ready: " + f.NotReady)
	case avoided:
		return "The node leaves its leaderships to faster nodes, and asks sidecars and load balancers to use them."
	}
	return "No other node is known to be faster, so this one keeps its leaderships and takes new clients."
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
	p.Why += f.avoidance(f.DiskSpeed.Avoided)
	return []api.Problem{p}
}
