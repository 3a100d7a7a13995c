package source

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// A standby's position releases confirms, so it counts only if its term and rolling hash are those of
// this log. An index alone may belong to a history that this cluster has lost.

const (
	// nearEntries is the lag up to which every replica checks a heartbeat's position. An older hash is
	// costly to compute, so only the node that proves the commit index does that, and informs the others.
	nearEntries = 16
	// sentKept is the number of a stream's unacknowledged entries whose hashes are kept.
	sentKept = 1 << 16
	// lateAfter is how long an entry may remain unacknowledged before its stream counts as having a backlog.
	lateAfter = 500 * time.Millisecond
)

// locate compares a position with the log. It returns 0 if the log cannot be read.
func locate(ctx context.Context, log Log, at wire.Position) replication.ReadStatus {
	var r replication.LinkRead
	var err error
	if relay, ok := log.(relayingLog); ok {
		r, err = relay.Read(ctx, at.Index, at.Term, at.Hash, 0)
	} else {
		r, err = log.ReadLink(at.Index, at.Term, at.Hash, 0)
	}
	if err != nil {
		return 0
	}
	return r.Status
}

// counts reports whether a position with this status is recorded. A position before the log's start
// cannot be compared, and shows that the reader's log retention is lost.
func counts(status replication.ReadStatus) bool {
	return status == replication.ReadEntries || status == replication.ReadPurged
}

// comparison is the result of comparing a reader's position with a group's log.
type comparison struct {
	at         wire.Position
	counts     bool
	committed  uint64 // see wire.GroupBeat
	divergence wire.Divergence
}

// compare compares a position with the log, and with a commit index that a quorum confirms. Without
// that index, a node that lags cannot be distinguished from a cluster that has lost entries.
func compare(ctx context.Context, log Log, at wire.Position) comparison {
	index, err := log.Committed(ctx)
	status := locate(ctx, log, at)
	c := comparison{counts: counts(status)}
	switch {
	case err != nil:
	case status == replication.ReadEntries:
		c.committed = index
	case status == replication.ReadMismatch, status == replication.ReadAhead && index < at.Index:
		c.divergence = wire.Divergence{Group: at.Group, Standby: at.Index, Primary: index}
	}
	return c
}

// isNear reports whether this node can compare a position cheaply.
func isNear(log Log, at wire.Position) bool {
	status := log.Status()
	return !status.Remote && status.Applied <= at.Index+nearEntries
}

// comparisons has a comparison for each group.
type comparisons map[uint64]comparison

// compareAll compares positions with the groups' logs. It consults a quorum for the groups in prove.
func (s *Server) compareAll(ctx context.Context, positions []wire.Position, prove []uint64) comparisons {
	ctx, cancel := context.WithTimeout(ctx, proveTimeout)
	defer cancel()
	var wait sync.WaitGroup
	results := make([]comparison, len(positions))
	places := map[uint64]int{}
	for i, at := range positions {
		log := s.o.CurrentLogs()[at.Group]
		if _, repeated := places[at.Group]; repeated || log == nil {
			continue
		}
		places[at.Group] = i
		if !slices.Contains(prove, at.Group) {
			results[i].counts = isNear(log, at) && counts(locate(ctx, log, at))
			continue
		}
		wait.Go(func() {
			defer panics.Recover(s.o.Logger, panics.Link, nil)
			results[i] = compare(ctx, log, at)
		})
	}
	wait.Wait()
	all := comparisons{}
	for group, i := range places {
		results[i].at = positions[i]
		all[group] = results[i]
	}
	return all
}

// counted returns those of the positions that were found in the logs.
func (all comparisons) counted(positions []wire.Position) []wire.Position {
	return slices.DeleteFunc(slices.Clone(positions), func(at wire.Position) bool {
		c := all[at.Group]
		return !c.counts || c.at != at
	})
}

// divergence returns the divergence of the group in which the standby is furthest ahead.
func (all comparisons) divergence() (worst wire.Divergence) {
	lead := func(d wire.Divergence) int64 { return int64(d.Standby - d.Primary) }
	for _, group := range slices.Sorted(maps.Keys(all)) {
		if d := all[group].divergence; d.Found() && (!worst.Found() || lead(d) > lead(worst)) {
			worst = d
		}
	}
	return worst
}

// Divergence compares the positions at which a standby was promoted with the logs. The result is zero
// unless a quorum proves that this cluster has lost one of them.
func (s *Server) Divergence(ctx context.Context, cuts []wire.Position) wire.Divergence {
	ctx, cancel := context.WithTimeout(ctx, 2*proveTimeout)
	defer cancel()
	var doubtful []uint64
	for _, at := range cuts {
		if log := s.o.CurrentLogs()[at.Group]; log != nil && !counts(locate(ctx, log, at)) {
			doubtful = append(doubtful, at.Group)
		}
	}
	return s.compareAll(ctx, cuts, doubtful).divergence()
}

// notePositions records the positions of a heartbeat. No confirm waits for a backup, so a backup's
// positions are recorded even if they were not compared.
func (s *Server) notePositions(r *http.Request, q *wire.Beat) (all comparisons, d wire.Divergence) {
	if wire.IsBackup(q.Reader) {
		s.note(q.Reader, q.Standby, q.Level, q.Positions)
		return s.compareAll(r.Context(), q.Positions, q.Prove), d
	}
	all = s.compareAll(r.Context(), slices.Concat(q.Positions, q.Remote), q.Prove)
	s.note(q.Reader, q.Standby, q.Level, all.counted(q.Positions))
	if q.Cluster == "" || q.Standby == "" {
		return all, d
	}
	d = all.divergence()
	switch {
	case d.Found():
		d.GivenUp = s.o.Notes.Diverged(r.Context(), q.Standby, d, s.mayFence(r))
	case s.isCutOff(q.Positions):
		s.o.Notes.Called(q.Reader)
	}
	return all, d
}

// isCutOff reports whether this node reaches no leader in the group of one of the positions.
func (s *Server) isCutOff(positions []wire.Position) bool {
	return slices.ContainsFunc(positions, func(at wire.Position) bool {
		log := s.o.CurrentLogs()[at.Group]
		if log == nil {
			return false
		}
		leader := log.Status().Leader
		return leader == 0 || !s.o.Notes.Reachable(leader) // a learner never forgets its leader
	})
}

// sentEntries has the rolling hashes of a stream's entries, from the last acknowledged one on.
type sentEntries struct {
	mu     sync.Mutex
	last   uint64 // the index of the last hash
	hashes []uint64

	timed   uint64    // an unacknowledged entry
	timedAt time.Time // since when that entry has been under way; zero if all are acknowledged
}

// late reports whether the stream has a backlog.
func (s *sentEntries) late() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.timedAt.IsZero() && time.Since(s.timedAt) >= lateAfter
}

// add records the next position.
func (s *sentEntries) add(at entry.Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.hashes) == sentKept {
		s.hashes = s.hashes[1:]
	}
	s.hashes = append(s.hashes, at.Hash)
	s.last = at.Index
	if s.timedAt.IsZero() {
		s.timed = at.Index
		s.timedAt = time.Now()
	}
}

// acknowledge reports whether a position is known to have been sent, or known not to have been.
func (s *sentEntries) acknowledge(at entry.Position) (sent, foreign bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at.Index > s.last {
		return false, true
	}
	if at.Index == s.last {
		s.timedAt = time.Time{}
	} else if at.Index >= s.timed {
		s.timed = s.last
		s.timedAt = time.Now()
	}
	if s.last-at.Index >= uint64(len(s.hashes)) {
		return false, false
	}
	s.hashes = s.hashes[len(s.hashes)-1-int(s.last-at.Index):]
	sent = s.hashes[0] == at.Hash
	return sent, !sent
}
