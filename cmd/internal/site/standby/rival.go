package standby

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

// A revived cluster and the one that it has given up as lost are rivals: each may have messages that
// the other lacks, so neither can fence the other without an operator. At least one of them was a
// standby, and keeps sending its fence, from which both learn of the rivalry.

// rivalMemory is how long a rivalry is reported after the last request or answer that showed it. A
// refused fence is repeated each second.
const rivalMemory = 15 * time.Second

// fromRival reports whether a request for a fence comes from this cluster's rival.
func (h *switchover) fromRival(f wire.Fence) bool {
	own := h.s.groups.Link(groups.System)
	return (f.Revived && f.Cluster == h.s.o.Node.ClusterID()) || (own.Revived() && f.Generation.Cluster == own.Source)
}

// rivalry returns why this cluster has a rival, or "".
func (s *Site) rivalry() string {
	switch own := s.groups.Link(groups.System); {
	case !s.heardRival():
		return ""
	case own.Revived():
		return "cluster " + own.Source + ", which was given up as lost, has returned, and may have messages that this cluster lacks"
	}
	return "the other site has given up this cluster as lost, and was forced to serve again without the messages that were confirmed here"
}

func (s *Site) heardRival() bool {
	if at := s.switchover.rivalHeard.Load(); at != nil && time.Since(*at) < rivalMemory {
		return true
	}
	if s.conductor == nil {
		return false
	}
	for _, d := range s.conductor.Fences() {
		if d.Rival && time.Since(d.At) < rivalMemory {
			return true
		}
	}
	return false
}

// otherPrimary is the last sign that another site serves clients.
type otherPrimary struct {
	site string
	at   time.Time
}

// NoteOtherPrimary makes this cluster report a split brain for a while.
func (s *Site) NoteOtherPrimary(site string) {
	s.switchover.otherPrimary.Store(&otherPrimary{site, time.Now()})
}

// Yield fences this cluster in favour of one that an operator has chosen, or that was promoted in its place.
func (s *Site) Yield(ctx context.Context, rival entry.Generation) error {
	fence := &entry.LinkFenced{Cluster: s.o.Node.ClusterID(), Generation: rival}
	return s.switchover.everywhere(ctx, func(uint64) entry.Command { return fence },
		func(l core.Link) bool { return l.Fence.By.Number > 0 })
}
