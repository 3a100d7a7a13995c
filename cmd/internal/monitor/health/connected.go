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
		cut := false
		switch {
		case other.ID == m.ID:
		case m.ID == c.Self:
			cut = other.Detour || other.Silence > unreachableAfter && other.Fault == nil && c.heardByOthers(other.ID)
		case c.answers(m):
			unheard := c.answers(other) && duration(m.Report.Silence[other.ID]) > unreachableAfter
			cut = unheard || slices.Contains(m.Report.Detours, other.ID)
		}
		if cut {
			ids = append(ids, other.ID)
		}
	}
	return ids
}

// Cuts are the pairs of running nodes without a direct connection, each with the lower id first.
type Cuts map[[2]uint64]bool

// CutsOf returns the pairs of running nodes that have no direct connection, according to a cluster
// status.
func CutsOf(nodes []api.NodeStatus) Cuts {
	cuts := Cuts{}
	for _, n := range nodes {
		for _, other := range n.CutOffFrom {
			cuts[pair(n.ID, other)] = true
		}
	}
	return cuts
}

func pair(a, b uint64) [2]uint64 { return [2]uint64{min(a, b), max(a, b)} }

// Connected returns how many of the nodes all reach each other directly. Connections through a
// third node do not count, because that node may be the next to fail. If several pairs are
// disconnected, the number may be too low.
func (c Cuts) Connected(ids []uint64) int {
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
