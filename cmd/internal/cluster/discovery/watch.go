package discovery

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const watchInterval = 2 * time.Second

// Watch runs until ctx ends. While the node is alone, it looks for another cluster. Afterwards it
// calls the addresses of missing members, where a node may have started without its data.
func (s *Service) Watch(ctx context.Context) {
	for {
		if s.consul != nil {
			s.consul.renew(ctx, s.member.Serves())
		}
		if m := s.member.Membership(); m.Voters > 1 {
			s.note(survey{}, "")
			task.Each(s.log, panics.Peer, s.member.Missing(), func(_ int, address string) {
				_, _ = s.ask(ctx, address, question{Missed: true}, askTimeout) // the member is usually down
			})
		} else {
			s.compareClaims(ctx, m)
		}
		if !task.Tick(ctx, watchInterval) {
			return
		}
	}
}

// compareClaims makes a lone node give way if another cluster has a better claim. On a node that has
// just joined, the survey only tells the members its IP address.
func (s *Service) compareClaims(ctx context.Context, m Membership) {
	v := s.survey(ctx)
	if v.mayServeAlone(&s.plan) {
		s.member.ServeAlone()
	}
	other, found := v.best()
	if !found || m.Cluster == "" || other.answer.Cluster == "" || other.answer.Cluster == m.Cluster {
		s.note(v, "")
		return
	}
	rival := ""
	switch own, theirs := s.member.Claim(), other.answer.Claim; {
	case own == Firm && theirs == Firm:
		rival = other.address
	case theirs > own, theirs == own && other.answer.Address < s.plan.Address:
		s.member.GiveWay(other.address)
	}
	s.note(v, rival)
}

func (s *Service) note(v survey, rival string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = v
	s.rival = rival
}

// Rival returns the name of a node in another cluster, which this lone node should be in but cannot
// join because it has data. It returns "" if there is none.
func (s *Service) Rival() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rival == "" {
		return ""
	}
	return s.plan.NameOf(s.rival)
}

// Progress says which nodes a lone node has found, and why it has not found the others.
func (s *Service) Progress() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last.describe(&s.plan)
}
