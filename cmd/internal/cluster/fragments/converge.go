package fragments

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// The maximum number of commands in one proposal, and the size at which a proposal is full.
const (
	batchCommands = 128
	batchBytes    = 256 << 10
)

const (
	reconcileInterval = time.Second
	// reconcileTimeout covers the comparison of two large topologies.
	reconcileTimeout = 2 * time.Minute
	// orphanedAfter is the time after which an interrupted repair of a fragment's topology counts as
	// finished, if no fragment has the topology that it was copying.
	orphanedAfter = 5 * time.Second
)

type since struct {
	ID      string
	Version uint64
}

var (
	stateOf   = groups.NewQuery("fragment-state", (*core.View).FragmentState)
	changesOf = groups.NewQuery("fragment-changes", func(m *core.View, x since) []byte {
		return m.TopologyChanges(x.ID, x.Version, batchCommands, batchBytes)
	})
)

var (
	errNoLeader = errors.New("it has no leader, so start the nodes that are down")
	errMissing  = errors.New("it is being created or deleted")
	errBehind   = errors.New("it has not caught up with the topology")
)

// states has the state of each fragment of a vhost, by group.
type states map[uint64]core.FragmentState

// newest returns the highest topology version among a vhost's fragments.
func (all states) newest() (version uint64) {
	for _, x := range all {
		version = max(version, x.Version)
	}
	return version
}

// source returns the group with the newest complete topology, or 0.
func (all states) source() (best uint64) {
	for _, group := range slices.Sorted(maps.Keys(all)) {
		if x := all[group]; x.Held && x.Step == 0 && (best == 0 || x.Version > all[best].Version) {
			best = group
		}
	}
	return best
}

// behind returns the groups whose fragments have not completely applied the given topology version.
func (all states) behind(version uint64) (ids []uint64) {
	for group, x := range all {
		if x.Held && (x.Version < version || x.Step != 0 || x.Changing) {
			ids = append(ids, group)
		}
	}
	slices.Sort(ids)
	return ids
}

// read returns the states of all fragments if every is set, and otherwise of the available ones.
// The error names a fragment that cannot accept a change now.
func (s *Service) read(ctx context.Context, v session.Fragmented, every bool) (states, error) {
	ids := v.Fragments.Groups()
	if !every {
		ids = s.available(v, electionGrace)
	}
	if at := slices.IndexFunc(ids, func(group uint64) bool { return s.downFor(group) > 0 }); every && at >= 0 {
		return nil, s.unavailable(v, ids[at], errNoLeader)
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	all, failed := stateOf.AskEach(ctx, s.set, ids, v.ID)
	for _, group := range ids {
		if err := failed[group]; err != nil {
			return nil, s.unavailable(v, group, err)
		} else if every && !all[group].Held {
			return nil, s.unavailable(v, group, errMissing)
		}
	}
	return all, nil
}

// converge copies topology changes until the fragments have reached both the given version and the
// highest version that any of them had at the start. It returns the higher of the two.
func (s *Service) converge(ctx context.Context, v session.Fragmented, version uint64, every bool) (uint64, error) {
	var before states
	var reason error
	for {
		all, err := s.read(ctx, v, every)
		if err == nil {
			if before == nil {
				version = max(version, all.newest())
			}
			behind := all.behind(version)
			if len(behind) == 0 {
				return version, nil
			}
			err = s.unavailable(v, behind[0], errBehind)
			s.advanceAll(ctx, v, all, behind)
		}
		if reason == nil || ctx.Err() == nil {
			reason = err
		}
		if all == nil || maps.Equal(all, before) {
			task.Sleep(ctx, retryPause)
		}
		if ctx.Err() != nil {
			return 0, reason
		}
		if all != nil {
			before = all
		}
	}
}

// advanceAll moves each lagging fragment one step towards the newest topology, concurrently.
func (s *Service) advanceAll(ctx context.Context, v session.Fragmented, all states, behind []uint64) {
	source := all.source()
	task.Each(s.o.Logger, panics.Task, behind, func(_ int, group uint64) {
		have := all[group].Topology
		want := all[source].Topology
		if source == 0 || have == want || have.Version > want.Version {
			return
		}
		if err := s.advance(ctx, v, source, group, have); err != nil {
			s.o.Logger.Debug("cannot copy the topology yet", "vhost", v.Name, "group", group, "error", err)
		}
	})
}

// advance copies the next topology changes to a lagging fragment. If the up-to-date fragment no
// longer has those changes, it compares the two topologies in full and repairs the differences.
func (s *Service) advance(ctx context.Context, v session.Fragmented, source, group uint64, have entry.Topology) error {
	if have.Step == 0 {
		commands, err := changesOf.Ask(ctx, s.set, source, since{v.ID, have.Version})
		if err != nil {
			return err
		}
		if len(commands) > 0 {
			_, err = s.commit(ctx, v, group, commands, func(x core.FragmentState) bool { return x.Topology != have })
			return err
		}
	}
	return s.repair(ctx, v, source, group, have)
}

// commit proposes TopologyCopy commands until done accepts the fragment's state, and returns that
// state.
func (s *Service) commit(
	ctx context.Context, v session.Fragmented, group uint64, commands []byte, done func(core.FragmentState) bool,
) (x core.FragmentState, err error) {
	var failure error
	err = s.set.Commit(ctx, group, commands, func() bool {
		if s.downFor(group) > 0 {
			failure = errNoLeader
			return true
		}
		x, failure = stateOf.Ask(ctx, s.set, group, v.ID)
		return failure != nil || !x.Held || done(x)
	})
	return x, errors.Join(err, failure)
}

// Task returns the task that completes topology changes that have reached only some fragments. The
// leader of a vhost's first available fragment does that work.
func (s *Service) Task() task.Task {
	var watched map[string]stalled
	return task.Task{
		Name:     "topology of fragments",
		Interval: reconcileInterval,
		On:       s.set.Changes(),
		Step: func(ctx context.Context) error {
			list, next := s.o.Vhosts(), map[string]stalled{}
			s.forgetLoads(list)
			for _, registered := range list {
				v := Of(registered)
				if ids := s.available(v, 0); len(ids) > 0 && s.set.Leads(ids[0]) && !s.set.IsStandby() && !s.set.Link(ids[0]).Fence.Fenced {
					next[v.ID] = s.reconcile(ctx, v, watched[v.ID])
				}
			}
			watched = next
			return task.AgainIf(len(list) > 0)
		},
	}
}

func (s *Service) forgetLoads(except []core.RegisteredVhost) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.loads, func(id string, _ *load) bool {
		return !slices.ContainsFunc(except, func(v core.RegisteredVhost) bool { return v.ID == id })
	})
}

// stalled records since when the fragments of a vhost have had the same states.
type stalled struct {
	all   states
	since time.Time
}

func (s *Service) reconcile(ctx context.Context, v session.Fragmented, last stalled) stalled {
	ctx, cancel := context.WithTimeout(ctx, reconcileTimeout)
	defer cancel()
	for {
		all, err := s.read(ctx, v, false)
		behind := all.behind(all.newest())
		if err != nil || len(behind) == 0 {
			return stalled{}
		}
		if !maps.Equal(all, last.all) {
			last = stalled{all, time.Now()}
		} else if time.Since(last.since) > orphanedAfter {
			s.finishOrphan(ctx, v, all)
		}
		s.advanceAll(ctx, v, all, behind)
		if now, err := s.read(ctx, v, false); err != nil || maps.Equal(now, all) {
			return last
		}
	}
}

// finishOrphan accepts a half-repaired topology if no fragment has the version that it was to get.
// That happens when a standby is promoted, or a backup ends, during a repair.
func (s *Service) finishOrphan(ctx context.Context, v session.Fragmented, all states) {
	newest, source := all.newest(), all.source()
	if len(all) < v.Fragments.Len() || (source != 0 && all[source].Version == newest) {
		return
	}
	for _, group := range v.Fragments.Groups() {
		if have := all[group].Topology; have.Version == newest {
			s.o.Logger.Warn("no fragment has the newest topology completely: check the vhost's definitions",
				"vhost", v.Name, "group", group)
			cmd := &entry.TopologyCopy{VhostID: v.ID, From: have, To: entry.Topology{Version: newest + 1}}
			// After an error, the next reconciliation tries again.
			_, _ = s.commit(ctx, v, group, entry.Append(nil, cmd), func(x core.FragmentState) bool { return x.Topology != have })
			return
		}
	}
}
