package health

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// cutOffFrom returns the running nodes that a member reaches only through another node, or not at
// all.
func (c *Cluster) cutOffFrom(m *Member) (ids []uint64) {
	for i := range c.Members {
		other := &c.Members[i]
		broken := false
		switch {
		case other.ID == m.ID:
		case m.ID == c.Self:
			broken = other.Detour || (other.Silence > unreachableAfter && other.Fault == nil && c.heardByOthers(other.ID))
		case c.answers(m):
			unheard := c.answers(other) && duration(m.Report.Silence[other.ID]) > unreachableAfter
			broken = unheard || slices.Contains(m.Report.Detours, other.ID)
		}
		if broken {
			ids = append(ids, other.ID)
		}
	}
	return ids
}

// BrokenPaths are the pairs of running nodes without a direct connection, each with the lower id first.
type BrokenPaths map[[2]uint64]bool

// BrokenPathsOf returns the pairs of running nodes that have no direct connection, according to a cluster
// status.
func BrokenPathsOf(nodes []api.NodeStatus) BrokenPaths {
	broken := BrokenPaths{}
	for _, n := range nodes {
		for _, other := range n.CutOffFrom {
			broken[pair(n.ID, other)] = true
		}
	}
	return broken
}

func pair(a, b uint64) [2]uint64 { return [2]uint64{min(a, b), max(a, b)} }

// Connected returns how many of the nodes all reach each other directly. Connections through a
// third node do not count, because that node may be the next to fail. If several pairs are
// disconnected, the number may be too low.
func (c BrokenPaths) Connected(ids []uint64) int {
	worst, worstCount := 0, 0
	for i, id := range ids {
		count := 0
		for _, other := range ids {
			if c[pair(id, other)] {
				count++
			}
		}
		if count > worstCount {
			worst = i
			worstCount = count
		}
	}
	if worstCount == 0 {
		return len(ids)
	}
	return c.Connected(slices.Concat(ids[:worst], ids[worst+1:]))
}
