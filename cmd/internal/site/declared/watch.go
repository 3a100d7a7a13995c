package declared

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

// A primary that has paired with an empty site has revoked the keys of that site's former cluster, and cannot fence it
// any more. If the former volumes return, that cluster must find out by itself that it was replaced.

// watchInterval is the time between two questions of a primary without a standby to the other site.
const watchInterval = 500 * time.Millisecond

// Primary is a cluster in one of its periods as the primary.
type Primary struct {
	Cluster    string           `json:"cluster"`
	Generation entry.Generation `json:"generation"`
}

// watchTask returns the task with which a primary looks for a second one.
func (s *Service) watchTask() task.Task {
	t := task.Task{Name: "other site's role", Interval: watchInterval, On: s.o.Groups.Changes(), Step: s.watch}
	if s.o.Asker != nil {
		t.Close = s.o.Asker.Close
	}
	return t
}

func (s *Service) watch(ctx context.Context) error {
	switch {
	case s.o.Asker == nil:
		return task.ErrDone
	case !s.o.Groups.Leads(groups.System) || s.o.Groups.IsStandby() || s.o.Site.Superseded():
		return nil
	case s.serves() != nil:
		return task.Again
	case s.o.Site.HasConnectedStandby():
		return task.After(idleInterval)
	}
	own := Primary{s.o.Node.ClusterID(), s.o.Groups.Link(groups.System).Generation}
	other, replaced := s.o.Asker.Survey(ctx, s.state()).otherPrimary(own)
	switch {
	case other == nil || s.serves() != nil: // a switchover may have ended during the survey
	case replaced:
		s.o.Logger.Error("this cluster fences itself, because the other site was promoted in its place", "site", other.Site)
		if err := s.o.Site.Yield(ctx, other.Generation); err != nil {
			return err
		}
	default: // each may have confirmed messages that the other has not, so only an operator can choose
		s.o.Site.NoteOtherPrimary(other.Site)
	}
	return task.Again
}

// otherPrimary returns a node of the other site that serves clients, or nil, and whether its cluster has replaced own.
func (s *Survey) otherPrimary(own Primary) (other *Answer, replaced bool) {
	for _, a := range s.of(false, func(a Answer) bool { return a.Serves && a.Site == a.Listed && a.Cluster != own.Cluster }) {
		if other = &a; slices.Contains(a.Replaced, own) {
			return other, true
		}
	}
	return other, false
}
