package timeline

import (
	"math"
	"slices"
	"sort"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/replication"
)

// A replay with a plan continues from a later saved state if no candidate has an incident before it.

const (
	// An attempt to skip visits every message of the state. So it waits until the replay has done
	// quietWork, and one more unit for every quietShare messages.
	quietWork  = 256
	quietShare = 256
	// Loading a state of more messages than this takes longer than replaying the log between two states.
	largeState = 1 << 20
)

// skipper decides where the replay of a replica continues.
type skipper struct {
	*replica
	p *pass
	// ahead has the saved states after the current entry. The last, without a directory, is the live
	// store's checkpoint.
	ahead []replication.PastState
	held  int // the messages of the state at the last attempt
}

func newSkipper(r *replica, p *pass) *skipper {
	s := &skipper{replica: r, p: p, ahead: slices.Clone(r.past.States)}
	s.ahead = append(s.ahead, replication.PastState{Made: r.o.Groups.Now(r.live.ID), Index: r.newest.Index()})
	s.held, _ = p.m.Live(0, math.MaxUint64)
	if p.plan != nil {
		p.plan.stirred = true
		p.plan.quiet = math.MaxInt32
	}
	return s
}

// after returns the entry after which to continue, once the entry index is applied. It returns
// errFinished if no later entry matters.
func (s *skipper) after(index uint64) (uint64, error) {
	plan := s.p.plan
	if plan == nil || s.p.m.Stamp() == 0 || index == s.last {
		return index, nil
	}
	for len(s.ahead) > 0 && s.ahead[0].Index <= index {
		s.ahead = s.ahead[1:]
		plan.stirred = true
	}
	plan.quiet++
	if plan.next(index-1) == index {
		plan.stirred = true
	}
	if !plan.stirred || plan.quiet < quietWork+s.held/quietShare {
		return index, nil
	}
	plan.stirred = false
	plan.quiet = 0
	s.held, _ = s.p.m.Live(0, math.MaxUint64)
	return s.attempt(index)
}

func (s *skipper) attempt(index uint64) (uint64, error) {
	p := s.p
	next := p.plan.next(index)
	targets := s.ahead[:sort.Search(len(s.ahead), func(i int) bool { return s.ahead[i].Index >= next })]
	if len(targets) == 0 && next != math.MaxUint64 {
		return index, nil
	}
	idle, ok := p.plan.idle(p.m)
	switch {
	case !ok:
		return index, nil
	case idle.Empty() && next == math.MaxUint64:
		p.Skipped = true
		return index, errFinished
	case !idle.Empty() && p.awaitsSurvey():
		targets = targets[:sort.Search(len(targets), func(i int) bool { return targets[i].Made.UnixMilli() >= p.Since })]
	}
	at := s.lastOf(targets, func(saved *store.Saved) bool { return saved.Index() < next && idle.Lasts(saved.Rows) })
	if at < 0 || (at == 0 && s.held > largeState) {
		return index, p.pace.err
	}
	s.with(targets[at], func(saved *store.Saved) bool {
		m, err := saved.Load(p.pace.step)
		if err == nil {
			index = saved.Index()
			s.continueFrom(m)
			s.ahead = s.ahead[at+1:] // an attempt from here would only repeat the bisection
		}
		return err == nil
	})
	return index, p.pace.err
}

// lastOf returns the position of the last state that passes a test, or -1. No state passes after one
// that fails, unless that one is damaged.
func (s *skipper) lastOf(states []replication.PastState, test func(*store.Saved) bool) int {
	last := len(states) - 1
	if last < 0 || s.with(states[last], test) {
		return last
	}
	return sort.Search(last, func(i int) bool { return !s.with(states[i], test) }) - 1
}

// with passes a saved state to a function, and returns its result. It returns false for a state that
// cannot be used.
func (s *skipper) with(state replication.PastState, use func(*store.Saved) bool) bool {
	if state.Dir == "" {
		return use(s.newest)
	}
	saved, err := s.openState(state)
	defer closeSaved(&saved)
	return s.p.pace.step() == nil && err == nil && saved.Index() <= s.last && use(saved)
}

func (s *skipper) continueFrom(m *core.Machine) {
	s.configure(m)
	m.ObserveAfter(s.p.m)
	s.p.m = m
	s.p.Skipped = true
	s.held, _ = m.Live(0, math.MaxUint64)
}
