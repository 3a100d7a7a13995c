package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/replication"
)

// driftMax is how far cluster time may be from the nodes' clocks before that is a problem.
const driftMax = 5 * time.Second

// clockConfirmed reports whether a majority of the voters' clocks agree with a node's.
func (f *Facts) clockConfirmed(node uint64) bool {
	agree := 0
	for _, m := range f.Members {
		if other, known := f.Clocks.Nodes[m.ID]; m.Voter && known && (f.Clocks.Nodes[node]-other).Abs() <= replication.SkewMax {
			agree++
		}
	}
	return agree >= majority(f.voterCount())
}

// skewedClocks names every node whose clock differs from another and is not confirmed by a
// majority.
func skewedClocks(f *Facts) (found []api.Problem) {
	ids := slices.Sorted(maps.Keys(f.Clocks.Nodes))
	for _, id := range ids {
		var differences []string
		for _, other := range ids {
			if d := f.Clocks.Nodes[id] - f.Clocks.Nodes[other]; d.Abs() > replication.SkewMax {
				differences = append(differences, aheadOrBehind(d)+" that of "+api.NodeName(other))
			}
		}
		if name := api.NodeName(id); len(differences) > 0 && !f.clockConfirmed(id) {
			found = append(found, api.Problem{
				ID: api.ProblemClockSkew, Severity: api.Warning, Node: name, What: "The clock of " + name + " differs from the others",
				Why:    "It is " + strings.Join(differences, " and ") + ". Cluster time follows the majority.",
				Remedy: "Synchronise the hosts' clocks with NTP.",
			})
		}
	}
	return found
}

// driftedTime reports a cluster time that differs from clocks on which a majority agrees. A node
// that is not ready may not have heard the cluster time yet.
func driftedTime(f *Facts) []api.Problem {
	if f.Clocks.Cluster.Abs() <= driftMax || f.NotReady != "" || !f.clockConfirmed(f.Self) {
		return nil
	}
	remedy := "Check the clocks. Cluster time never decreases: it runs 1 % slower until the clocks have caught up."
	if f.Clocks.Cluster < 0 {
		remedy = "Check the clocks. If they are right, restart a node: cluster time then steps forward, and messages that are due expire."
	}
	return []api.Problem{{
		ID: api.ProblemClusterTime, Severity: api.Warning, What: "Cluster time differs from the nodes' clocks", Remedy: remedy,
		Why: "It is " + aheadOrBehind(f.Clocks.Cluster) + " them. Expiry, stream timestamps and restore --at use cluster time.",
	}}
}

func aheadOrBehind(d time.Duration) string {
	if d < 0 {
		return fmt.Sprintf("%v behind", -d.Round(time.Second))
	}
	return fmt.Sprintf("%v ahead of", d.Round(time.Second))
}
