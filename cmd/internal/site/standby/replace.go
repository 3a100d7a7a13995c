package standby

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/core/entry"
)

// This file makes room for a new standby at a declared site whose nodes are all empty. It must spare every other site.
// Ending the fencing of one, or the confirms' wait for one, could make two primaries without a warning.

// isOnlyOther reports whether neither the settings nor the list know a site besides this one and the given one.
func (s *Site) isOnlyOther(sites *roster.List, site config.Site) bool {
	return len(s.cfg.OtherSites()) == 1 && !sites.HasFurther(site.Name)
}

// ClustersAt returns the other clusters in the list of sites that ran at a site.
func (s *Site) ClustersAt(site config.Site) []roster.Site {
	sites := s.Sites()
	return slices.DeleteFunc(slices.Clone(sites.Sites), func(x roster.Site) bool {
		isThere := x.Name == site.Name || (x.Name == "" && site.HasAny(x.Links)) || s.isOnlyOther(&sites, site)
		return !isThere || x.Cluster == s.o.Node.ClusterID()
	})
}

// sourceIsAt reports whether the primary that this cluster has replaced ran at a site.
func (s *Site) sourceIsAt(sites *roster.List, site config.Site) bool {
	source := s.groups.Link(groups.System).Source
	listed := slices.ContainsFunc(s.ClustersAt(site), func(x roster.Site) bool { return x.Cluster == source })
	return source != "" && (listed || s.isOnlyOther(sites, site))
}

// MayReplace returns why ReplaceStandby could harm another site, or nil.
func (s *Site) MayReplace(site config.Site) error {
	sites, own := s.Sites(), s.groups.Link(groups.System)
	excused := s.failover.Dismissed() || s.failover.Automatic() || (s.conductor != nil && s.sourceIsFenced())
	switch former := sites.Site(own.Source); {
	case len(sites.Sites) == 0 && len(s.StandbyPositions()) > 1:
		return errors.New("it cannot tell its standbys apart until one of them has connected")
	case len(sites.Sites) > 0 && (sites.Primary != s.o.Node.ClusterID() || sites.Generation != own.Generation):
		return errors.New("it has yet to update its list of sites")
	case former.Cluster != "" && !s.sourceIsAt(&sites, site) && !excused:
		return fmt.Errorf("its former primary is another site, and is not known to refuse clients. Let the two reach each other. "+
			"If that site is permanently lost, run at the primary: understudy standby forget %s",
			safetext.ShellWord(FormerName(former.Cluster)))
	}
	return nil
}

// Replacement has the steps of ReplaceStandby that other parts of the node take.
type Replacement struct {
	// Forget ends the log retention for a name on all nodes. It may return api.NotFound.
	Forget func(ctx context.Context, reader string) error
	// MayDisable is called before automatic failover is turned off, and after the site's keys are revoked.
	MayDisable func(context.Context) error
}

func (r Replacement) forget(ctx context.Context, reader string) error {
	if err := r.Forget(ctx, reader); !errors.As(err, new(api.NotFound)) {
		return err
	}
	return nil
}

// ReplaceStandby ends all waits for a site's former clusters. Confirms, and the next promotion, would otherwise depend
// on a standby that never returns.
func (s *Site) ReplaceStandby(ctx context.Context, site config.Site, r Replacement) error {
	sites := s.Sites()
	onlyOther, hadPrimary := s.isOnlyOther(&sites, site), s.sourceIsAt(&sites, site)
	err := s.groups.ReadOnly()
	if err == nil && hadPrimary {
		err = s.failover.Dismiss(ctx)
	}
	if err == nil && !onlyOther {
		err = s.forgetClustersAt(ctx, site, r)
	}
	if err == nil && (onlyOther || site.HasAny(s.o.Pairing.Keyring().Sources())) {
		err = s.o.Pairing.Revoke(ctx)
	}
	if err == nil && hadPrimary {
		err = r.forget(ctx, FormerName(s.groups.Link(groups.System).Source))
	}
	switch {
	case err != nil:
		return err
	case onlyOther:
		return s.replaceOnlyStandby(ctx, r)
	case s.waitsInVain():
		return s.releaseConfirms(ctx)
	}
	return nil
}

// forgetClustersAt includes those whose start was interrupted before they entered the list of sites.
func (s *Site) forgetClustersAt(ctx context.Context, site config.Site, r Replacement) error {
	s.awaitDisconnection(ctx, stopNoticeTime, func() bool { return s.HasConnectedStandbyAt(site.Name) }) // Forget checks that
	clusters := s.o.Pairing.AdmittedAt(site.Name)
	for _, x := range s.ClustersAt(site) {
		clusters = append(clusters, x.Cluster)
	}
	for _, cluster := range clusters {
		for _, name := range []string{ReaderName(cluster), FormerName(cluster)} { // each also removes the cluster from the list
			if err := r.forget(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// replaceOnlyStandby leaves automatic failover on, unless confirms still wait under it.
func (s *Site) replaceOnlyStandby(ctx context.Context, r Replacement) error {
	if !s.awaitDisconnection(ctx, stopNoticeTime, s.HasConnectedStandby) { // that standby is a site which has yet to enter the list
		return nil
	}
	if s.groups.Link(groups.System).Guard.Holds() {
		if err := r.MayDisable(ctx); err != nil {
			return err
		}
		if err := s.failover.Disable(ctx, false); err != nil {
			return err
		}
	}
	if !s.groups.Link(groups.System).Guard.On() { // automatic failover chooses its standby itself
		if err := s.releaseConfirms(ctx); err != nil {
			return err
		}
	}
	return r.forget(ctx, EveryStandby)
}

// waitsInVain reports whether confirms wait only for forgotten standbys, and nothing would turn them to the next one.
func (s *Site) waitsInVain() bool {
	sites, retained := s.roster.Await(), s.StandbyPositions()
	mayReturn := func(id uint64) bool {
		l := s.groups.Link(id)
		_, isRetained := retained[l.ConfirmsFor]
		isListed := sites.Site(roster.ClusterOf(l.ConfirmsFor)).Cluster != ""
		return !s.groups.Known(id) || (l.Confirms != entry.GateOff && (isRetained || isListed))
	}
	directed := s.groups.Link(groups.System).Guard.On() || sites.Awaited != ""
	return !directed && !slices.ContainsFunc(s.groups.Data(), mayReturn)
}
