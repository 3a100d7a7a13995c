package standby

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/link/wire"
)

// This file handles a primary that has lost log entries which its standby has, as after a return to an
// older copy of its volumes.

const (
	// divergenceMemory is how long a divergence is reported after the last heartbeat that showed it.
	divergenceMemory = 5 * time.Second
	// markTimeout limits a heartbeat's wait for the commit of a loss. The next heartbeat tries again.
	markTimeout = time.Second
)

// sightedLoss is a loss with the time at which a heartbeat showed it.
type sightedLoss struct {
	failover.Loss
	at time.Time
}

// Diverged records that a standby has entries that this cluster has lost. A standby that may only read
// must not be able to stop its primary, so its loss is only reported.
func (x linkNotes) Diverged(ctx context.Context, standby string, d wire.Divergence, mayFence bool) (givenUp bool) {
	s := x.s
	s.gate.Uncover(d.Group)
	if s.failover.State().HasGivenUp(standby) {
		return true
	}
	loss := failover.Loss{Standby: standby, Divergence: d}
	if last := s.loss.Swap(&sightedLoss{loss, time.Now()}); last == nil || time.Since(last.at) > time.Minute {
		s.log.Error("this cluster has lost log entries: keep the standby's data", "reason", health.DescribeLoss(standby, d))
	}
	if !mayFence {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	if err := s.failover.MarkLoss(ctx, loss); err != nil {
		s.log.Debug("the record of the lost entries has to wait", "error", err)
	}
	return false
}

// MissesCuts reports whether this cluster has lost entries that its standby had at its promotion. The
// indexes of the cuts then mean nothing in this cluster's log.
func (s *Site) MissesCuts(ctx context.Context, promoted string, cuts []wire.Position) bool {
	missing := func() bool { return promoted != "" && s.failover.State().Loss.Standby == promoted }
	if _, wasStandby := s.StandbyPositions()[ReaderName(promoted)]; !missing() && (wasStandby || s.Superseded()) {
		if d := s.source.Divergence(ctx, cuts); d.Found() {
			return !linkNotes{s}.Diverged(ctx, promoted, d, true) || s.Superseded()
		}
	}
	return missing()
}

// divergence returns the standby that has entries which its primary has lost, as the latest heartbeats
// show at either site.
func (s *Site) divergence() (standby string, d wire.Divergence) {
	if s.groups.IsStandby() && s.follow != nil {
		for _, n := range s.follow.Sources() {
			if n.Divergence.Found() && !d.GivenUp {
				d = n.Divergence
			}
		}
		return s.o.Node.ClusterID(), d
	}
	if last := s.loss.Load(); last != nil && time.Since(last.at) < divergenceMemory && !s.failover.State().HasGivenUp(last.Standby) {
		return last.Standby, last.Divergence
	}
	return "", d
}

// uncoverShortened makes the gate forget the standbys' positions in each group whose log has become
// shorter, which another node's recovery causes. applied has the indexes of the previous call.
func (s *Site) uncoverShortened(applied map[uint64]uint64) {
	for _, id := range s.groups.Data() {
		index := s.groups.Status(id).Applied
		if index < applied[id] {
			s.gate.Uncover(id)
		}
		applied[id] = index
	}
}

// Called keeps a standby's log retention in effect.
func (x linkNotes) Called(reader string) { x.s.groups.Node().Renew(reader) }

// Reachable reports whether this node has lately heard from a node of its cluster.
func (x linkNotes) Reachable(node uint64) bool { return x.s.groups.Node().Reachable(node) }
