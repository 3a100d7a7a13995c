package declared

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

// A primary that has paired with an empty site has revoked the keys of that site's former cluster, and cannot fence it
// any more. If the former volumes return, that cluster must find out by itself that it was replaced.

// watchInterval is the time between two questions of a primary without a standby to the other sites.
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
	case len(s.absentSites()) == 0: // one standby is not enough: it may follow a primary that was replaced
		return task.After(idleInterval)
	}
	own := Primary{s.o.Node.ClusterID(), s.o.Groups.Link(groups.System).Generation}
	survey := s.o.Asker.Survey(ctx, s.state())
	successor, serving := survey.successor(own, s.isOtherCluster), survey.of(false, func(a Answer) bool { return a.Serves })
	switch {
	case s.serves() != nil: // a switchover may have ended during the survey
	case successor != nil:
		s.o.Logger.Error("this cluster fences itself, because its standby was promoted in its place", "site", successor.Site)
		if err := s.o.Site.Yield(ctx, successor.Generation); err != nil {
			return err
		}
	case len(serving) > 0 && serving[0].Cluster != own.Cluster: // each may have messages of its own, so an operator must choose
		s.o.Site.NoteOtherPrimary(serving[0].Site)
	}
	return task.Again
}

// absentSites returns the other listed sites that do not replicate from this cluster at present.
func (s *Service) absentSites() []config.Site {
	return slices.DeleteFunc(s.o.Config.OtherSites(), func(x config.Site) bool { return s.o.Site.HasConnectedStandbyAt(x.Name) })
}

// unpinTask returns the task that revokes the keys of a partner that has left the deployment. It could otherwise read all
// data for ever, even after a rotation of the sites' secret.
func (s *Service) unpinTask() task.Task {
	return task.Task{Name: "keys of a removed site", Interval: idleInterval, Step: func(ctx context.Context) error {
		if s.o.Asker == nil {
			return task.ErrDone
		}
		partner := config.Site{Addresses: s.o.Pairing.Keyring().Sources()}
		sites := s.o.Site.Sites()
		isDeclared := slices.ContainsFunc(s.o.Config.OtherSites(), func(x config.Site) bool { return x.HasAny(partner.Addresses) })
		isListed := len(sites.Sites) < 2 || partner.HasAny(sites.LinksBesides(s.o.Node.ClusterID()))
		if len(partner.Addresses) == 0 || isDeclared || isListed || !s.o.Groups.Leads(groups.System) {
			return nil
		}
		return s.o.Pairing.Revoke(ctx)
	}}
}

// isOtherCluster reports whether the list of sites has a cluster other than this one. While the list is empty, the
// retained logs take the place of that list.
func (s *Service) isOtherCluster(cluster string) bool {
	sites := s.o.Site.Sites()
	if len(sites.Sites) == 0 {
		_, retained := s.o.Site.StandbyPositions()[standby.ReaderName(cluster)]
		return retained
	}
	return cluster != s.o.Node.ClusterID() && sites.Site(cluster).Cluster != ""
}

// successor returns a node of another site whose data descends from the promotion of own's standby, or nil. That
// standby must still be in own's list of sites. A primary that has since taken another has confirmed messages of its
// own, and an old volume of the other site must not stop it.
func (s *Survey) successor(own Primary, isListed func(cluster string) bool) *Answer {
	descends := func(a Answer) bool { return a.Site == a.Listed && slices.Contains(a.Replaced, own) }
	// A standby speaks only for a primary that is lost. One that serves sends a fence, which has more details.
	speaks := func(a Answer) bool {
		return a.Cluster == a.Primary || len(s.of(false, func(b Answer) bool { return b.Serves && b.Cluster == a.Primary })) == 0
	}
	for _, a := range s.of(false, func(a Answer) bool { return descends(a) && speaks(a) }) {
		hadListed := slices.ContainsFunc(a.Replaced, func(p Primary) bool { return isListed(p.Cluster) })
		if isListed(a.Cluster) || isListed(a.Primary) || hadListed {
			return &a
		}
	}
	return nil
}
