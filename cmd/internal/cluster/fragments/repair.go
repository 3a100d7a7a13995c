package fragments

import (
	"context"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// rowsAtOnce is the number of topology rows in one read, during which the group applies no entries.
const rowsAtOnce = 256

// repairRounds bounds how often two fragments' topologies are compared to make them equal. A second
// is needed because an unbind may delete an exchange, and the last one finds no difference.
const repairRounds = 8

var errMoved = errors.New("the topology has changed meanwhile")

// portion is a part of a fragment's topology, with the state in which it was read.
type portion struct {
	State    core.FragmentState
	Topology topology
}

type named struct{ Name, ID string }

func listing(name string, read func(m *core.View, vhost string, at *core.Place, limit int) topology) groups.Listing[named, portion] {
	return groups.NewListing("fragment-"+name, func(m *core.View, v named, at *core.Place, limit int) []portion {
		x := portion{m.FragmentState(v.ID), read(m, v.Name, at, limit)}
		if held, _ := m.HeldVhost(v.ID); held.Name != v.Name { // the listing is another vhost's, or empty
			x.State.Held = false
		}
		return []portion{x}
	})
}

var listings = []groups.Listing[named, portion]{
	listing("queues", func(m *core.View, vhost string, at *core.Place, limit int) topology {
		return topology{Queues: m.Queues(vhost, at, limit)}
	}),
	listing("exchanges", func(m *core.View, vhost string, at *core.Place, limit int) (t topology) {
		if *at == (core.Place{}) {
			t = settingsOf(m, vhost)
		}
		t.Exchanges = m.Exchanges(vhost, at, limit)
		return t
	}),
	listing("bindings", func(m *core.View, vhost string, at *core.Place, limit int) topology {
		return topology{Bindings: m.Bindings(vhost, at, limit)}
	}).PerReplica(),
}

func settingsOf(m *core.View, vhost string) topology {
	v, _ := m.Vhost(vhost)
	return topology{Policies: m.Policies(vhost), Limits: []entry.VhostLimit{{MaxQueues: v.MaxQueues, Connections: v.MaxConnections}}}
}

// list returns a fragment's topology. It fails unless that stays the same while it is read.
func (s *Service) list(ctx context.Context, v session.Fragmented, group uint64) (all topology, at entry.Topology, err error) {
	first, moved := true, false
	for _, l := range listings {
		err := l.Each(ctx, s.set, group, named{v.Name, v.ID}, rowsAtOnce, func(part []portion) {
			x := &part[0]
			moved = moved || !x.State.Held || x.State.Busy || (!first && x.State.Topology != at)
			first, at = false, x.State.Topology
			all.add(&x.Topology)
		})
		if err == nil && moved {
			err = errMoved
		}
		if err != nil {
			return all, at, err
		}
	}
	return all, at, nil
}

// repair makes a fragment's topology equal to the source's, by comparing them.
func (s *Service) repair(ctx context.Context, v session.Fragmented, source, group uint64, from entry.Topology) error {
	select {
	case s.repairing <- struct{}{}:
		defer func() { <-s.repairing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if now, err := stateOf.Ask(ctx, s.set, group, v.ID); err != nil || now.Topology != from {
		return err // another repair has done the work
	}
	want, target, err := s.list(ctx, v, source)
	if err != nil {
		return err
	}
	for range repairRounds {
		have, at, err := s.list(ctx, v, group)
		switch {
		case err != nil || at == target:
			return err
		case target.Step != 0 || at.Version > target.Version:
			return errMoved
		}
		steps := plan(v.ID, &have, &want, at, target.Version)
		if err := s.send(ctx, v, group, steps); err != nil {
			return err
		}
		if steps[len(steps)-1].To == target {
			s.o.Logger.Info("repaired the topology of a fragment", "vhost", v.Name, "group", group, "source", source)
			return nil
		}
	}
	s.o.Logger.Error("the topology of a fragment still differs after a repair", "vhost", v.Name, "group", group, "source", source)
	return errBehind
}

// send proposes the commands that correct a fragment's topology, in batches, and waits until the
// fragment has applied them.
func (s *Service) send(ctx context.Context, v session.Fragmented, group uint64, steps []entry.TopologyCopy) error {
	for len(steps) > 0 {
		var commands []byte
		n := 0
		for ; n < min(len(steps), batchCommands) && len(commands) < batchBytes; n++ {
			commands = entry.Append(commands, &steps[n])
		}
		from, to := steps[0].From, steps[n-1].To
		x, err := s.commit(ctx, v, group, commands, func(x core.FragmentState) bool { return x.Topology != from && !x.Busy })
		if err != nil || x.Topology != to {
			return errors.Join(err, errMoved)
		}
		steps = steps[n:]
	}
	return nil
}
