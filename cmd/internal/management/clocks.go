package management

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/replication"
)

const (
	estimateRetry = 250 * time.Millisecond // while a member's clock is unknown
	estimateEvery = 30 * time.Second
	// driftMax is how far cluster time may be from the nodes' clocks before that is a problem.
	driftMax = 5 * time.Second
)

// clockView is the nodes' wall clocks and the cluster's time, relative to this node's wall clock.
type clockView struct {
	nodes   map[uint64]replication.Clock
	voters  []uint64
	cluster time.Duration // of the group that is furthest off
}

func (c *Cluster) clockView() clockView {
	v := clockView{nodes: c.raft.Clocks(), voters: c.groups.Status(groups.System).Voters}
	for _, g := range c.groups.All() {
		if ahead := time.Until(c.groups.Now(g)); ahead.Abs() > v.cluster.Abs() {
			v.cluster = ahead
		}
	}
	return v
}

// confirmed reports whether a majority of the voters' clocks agree with a node's.
func (v *clockView) confirmed(node uint64) bool {
	agree := 0
	for _, id := range v.voters {
		if other, known := v.nodes[id]; known && (v.nodes[node].Ahead-other.Ahead).Abs() <= replication.SkewMax {
			agree++
		}
	}
	return agree > len(v.voters)/2
}

// skewedClocks names every node whose clock differs from another and is not confirmed by a majority.
func skewedClocks(v *view) (list []api.Problem) {
	ids := slices.Sorted(maps.Keys(v.clocks.nodes))
	for _, id := range ids {
		var differences []string
		for _, other := range ids {
			if d := v.clocks.nodes[id].Ahead - v.clocks.nodes[other].Ahead; d.Abs() > replication.SkewMax {
				differences = append(differences, aheadOrBehind(d)+" that of "+api.NodeName(other))
			}
		}
		if name := api.NodeName(id); len(differences) > 0 && !v.clocks.confirmed(id) {
			list = append(list, api.Problem{
				ID: api.ProblemClockSkew, Severity: api.Warning, Node: name, What: "The clock of " + name + " differs from the others",
				Why:    "It is " + strings.Join(differences, " and ") + ". Cluster time follows the majority.",
				Remedy: "Synchronise the machines' clocks with NTP.",
			})
		}
	}
	return list
}

// driftedTime reports a cluster time that differs from clocks on which a majority agrees.
func driftedTime(v *view) []api.Problem {
	if v.clocks.cluster.Abs() <= driftMax || !v.clocks.confirmed(v.cluster.Node) {
		return nil
	}
	remedy := "Check the clocks. Cluster time never goes back: it runs 1 % slower until the clocks have caught up."
	if v.clocks.cluster < 0 {
		remedy = "Check the clocks. If they are right, restart a node: cluster time then steps forward, and messages that are due expire."
	}
	return []api.Problem{{
		ID: api.ProblemClusterTime, Severity: api.Warning, What: "Cluster time differs from the nodes' clocks", Remedy: remedy,
		Why: "It is " + aheadOrBehind(v.clocks.cluster) + " them. Expiry, stream timestamps and restore --at use cluster time.",
	}}
}

func aheadOrBehind(d time.Duration) string {
	if d < 0 {
		return fmt.Sprintf("%v behind", -d.Round(time.Second))
	}
	return fmt.Sprintf("%v ahead of", d.Round(time.Second))
}

// onOwnClock converts the times of a node's problems to this node's clock. A wrong clock would
// otherwise hide them, because they would not seem to have begun yet.
func onOwnClock(list []api.Problem, clock replication.Clock) []api.Problem {
	for i := range list {
		if clock.Ahead.Abs() > replication.SkewMax {
			list[i].Since -= clock.Ahead.Milliseconds()
		}
	}
	return list
}

// estimateClocks reads the clocks of members whose release does not send them, until ctx is done.
func (c *Cluster) estimateClocks(ctx context.Context) {
	estimated := map[uint64]time.Time{}
	for {
		clocks, pause := c.raft.Clocks(), time.Second
		s := c.groups.Status(groups.System)
		for _, id := range slices.Concat(s.Voters, s.Learners) {
			if clock, known := clocks[id]; known && (!clock.Estimated || time.Since(estimated[id]) < estimateEvery) {
				continue
			}
			if c.estimateClock(ctx, id) {
				estimated[id] = time.Now()
			} else {
				pause = estimateRetry
			}
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// estimateClock derives a node's clock from its newest history sample, which every release dates
// by its wall clock. It reports whether there was a sample.
func (c *Cluster) estimateClock(ctx context.Context, id uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	samples, err := askNode[[][]float64](ctx, c, id, question{Want: "history"})
	if err != nil || len(samples) == 0 || len(samples[len(samples)-1]) == 0 {
		return false
	}
	c.raft.EstimateClock(id, estimate(time.UnixMilli(int64(samples[len(samples)-1][0])), time.Now()))
	return true
}

// estimate returns own if that fits a node's newest sample, and else the earliest time that does.
func estimate(sampled, own time.Time) time.Time {
	if age := own.Sub(sampled); age >= 0 && age <= historyStep+time.Second {
		return own
	}
	return sampled
}
