package fragments

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/session"
)

// loadLifetime is how long a node caches the fragments' session counts. Meanwhile it adds the
// sessions that it places itself.
const loadLifetime = 500 * time.Millisecond

var useOf = groups.NewQuery("fragment-use", func(m *core.View, x groups.Object) core.FragmentUse {
	return m.FragmentUse(x.Vhost, x.Name)
})

// load is the number of sessions in each fragment of a vhost.
type load struct {
	mu       longlock.Mutex // held while the fragments are asked
	read     time.Time
	sessions map[uint64]int // by group
}

// Use implements session.Fragments.
func (s *Service) Use(ctx context.Context, v session.Fragmented, clientID string) map[uint64]core.FragmentUse {
	return Ask(ctx, s, v, useOf, groups.Object{Vhost: v.Name, Name: clientID})
}

// Choose implements session.Fragments.
func (s *Service) Choose(ctx context.Context, v session.Fragmented) uint64 {
	s.mu.Lock()
	l := s.loads[v.ID]
	if l == nil {
		l = &load{sessions: map[uint64]int{}}
		s.loads[v.ID] = l
	}
	s.mu.Unlock()

	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.read) > loadLifetime {
		for group, use := range s.Use(ctx, v, "") {
			l.sessions[group] = use.Sessions
		}
		l.read = time.Now()
	}
	candidates := slices.DeleteFunc(s.available(v, 0), func(group uint64) bool { return s.o.Refusal(group) != nil })
	if len(candidates) == 0 {
		candidates = v.Fragments.Groups()
	}
	group := choose(candidates, l.sessions, s.set.Leads)
	l.sessions[group]++
	return group
}

// choose selects the fragment for a new session. It prefers a group that this node leads, unless
// that has an eighth more sessions than the least loaded one. Without that bound, clients that all
// connect to one node would use one fragment.
func choose(candidates []uint64, sessions map[uint64]int, leads func(group uint64) bool) uint64 {
	byLoad := slices.SortedStableFunc(slices.Values(candidates), func(a, b uint64) int { return sessions[a] - sessions[b] })
	fewest := sessions[byLoad[0]]
	if at := slices.IndexFunc(byLoad, leads); at >= 0 && sessions[byLoad[at]] <= fewest+fewest/8 {
		return byLoad[at]
	}
	return byLoad[0]
}
