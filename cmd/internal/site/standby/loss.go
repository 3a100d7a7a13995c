package standby

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/replication"
)

// This file computes recovery points: times before which a copy has everything that either site
// confirmed. They are in Unix ms, and 0 if unknown.

// known converts a recovery point for the API.
func known(point int64) *int64 {
	if point == 0 {
		return nil
	}
	return &point
}

// standbyPoint returns the recovery point of a standby's groups. A group that has not caught up since
// the node's start is complete up to the time of its last entry.
func standbyPoint(followers []link.Follower, now time.Time) int64 {
	points := make([]int64, len(followers))
	for i, f := range followers {
		points[i] = f.Stamp
		if at := f.Lag.CaughtUp; !at.IsZero() {
			points[i] = moment(at, now.Sub(at), now)
		}
	}
	if len(points) == 0 {
		return 0
	}
	return slices.Min(points)
}

// successor is the cluster for which a primary was fenced.
type successor struct {
	cluster string // "" if it is not known
	// positions has the last entries, by group, that the successor and each other standby reported.
	// Another standby may have been promoted before the successor. It is nil if the successor reported none.
	positions []map[uint64]uint64
}

// findSuccessor finds the cluster that has replaced a fenced one. A switchover's fence names none, and
// is attributed to the standby that has called last.
func findSuccessor(fence core.Fence, holds []replication.Hold) successor {
	found := successor{cluster: fence.By.Cluster}
	var last *replication.Hold
	for i, h := range holds {
		fits := h.Name == ReaderName(found.cluster) || (found.cluster == "" && kindOf(h.Name) == health.KindStandby)
		if fits && (last == nil || h.Silent < last.Silent) {
			last = &holds[i]
		}
	}
	if last == nil {
		return found
	}
	found.cluster = strings.TrimPrefix(last.Name, ReaderName(""))
	for _, h := range holds {
		if h.Name == last.Name || kindOf(h.Name) == health.KindStandby {
			found.positions = append(found.positions, h.Positions)
		}
	}
	return found
}

// promotedAfter returns the recovery point of a fenced cluster: each standby was still a standby
// when it replayed the entries at its positions, and so had confirmed nothing. stampAt returns 0 for
// an entry that is no longer in the log.
func (c successor) promotedAfter(stampAt func(group, index uint64) int64) int64 {
	if len(c.positions) == 0 {
		return 0
	}
	points := make([]int64, len(c.positions))
	for i, positions := range c.positions {
		for _, group := range slices.Sorted(maps.Keys(positions)) {
			points[i] = max(points[i], stampAt(group, positions[group]))
		}
	}
	return slices.Min(points)
}

func (s *Site) successor() successor {
	return findSuccessor(s.groups.Link(groups.System).Fence, s.groups.Node().Holds())
}

// revivalPoint returns the recovery point of this fenced cluster.
func (s *Site) revivalPoint(ctx context.Context) int64 {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return s.successor().promotedAfter(func(group, index uint64) int64 { return s.stampAt(ctx, group, index) })
}

// stampAt returns the timestamp of a log entry, or 0. A read needs the term and the rolling hash of
// the entry before, which the refusal of a first read supplies.
func (s *Site) stampAt(ctx context.Context, group, index uint64) int64 {
	if index <= entry.Origin().Index || s.groups.Replica(group) == nil {
		return 0
	}
	before, err := s.linkLog(group).Read(ctx, index-1, 0, 0, 0)
	if err != nil {
		return 0
	}
	r, err := s.linkLog(group).Read(ctx, index-1, before.Term, before.Hash, 1)
	if err != nil || len(r.Entries) == 0 {
		return 0
	}
	return entry.Stamp(r.Entries[0].Data)
}

// withLoss adds to a plan the loss of a forced promotion, as a point in time.
func (s *Site) withLoss(p api.LinkPlan) api.LinkPlan {
	switch {
	case NeedsRevival(s.groups):
		p.Fenced = true
		p.GivesUp = s.successor().cluster
		p.CompleteUntil = known(s.revivalPoint(context.Background()))
	case s.groups.IsStandby() && s.follow != nil && p.Incomplete == "":
		p.CompleteUntil = known(standbyPoint(s.follow.Followers(), time.Now()))
	}
	return p
}
