package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// removalTimeout is how long a removal waits for the standby to disconnect, and then for the groups.
	removalTimeout = 15 * time.Second
	removalPoll    = 200 * time.Millisecond
	// stopNoticeTime is how long a standby that has just been stopped may still count as connected.
	stopNoticeTime = 6 * time.Second
)

// EveryStandby is the name by which Forget selects all standbys and former primaries. Each node
// retains the log for its own list of them.
const EveryStandby = "the other site"

// RemoveStandby makes this primary a cluster without another site: it turns automatic failover off,
// revokes the other site's keys, and stops confirms from waiting for it. It returns the name that the
// caller then forgets on all nodes, to end their log retention. It can be repeated.
func (s *Site) RemoveStandby(ctx context.Context, force bool) (reader string, err error) {
	if !force {
		s.awaitDisconnection(ctx, stopNoticeTime) // mayRemove reports a standby that stays connected
	}
	if err := s.groups.ReadOnly(); err != nil {
		return "", api.Conflict{Err: err}
	}
	if err := s.mayRemove(); err != nil && !force {
		return "", err
	}
	if err := s.failover.Disable(ctx, force); err != nil {
		return "", err
	}
	if err := s.failover.Dismiss(ctx); err != nil {
		return "", err
	}
	if err := s.o.Pairing.Revoke(ctx); err != nil {
		return "", err
	}
	if !s.awaitDisconnection(ctx, removalTimeout) {
		if lost := s.lostPrimary(); lost != "" { // the standby is a third site, which stays
			return FormerName(lost), nil
		}
		return "", api.Conflict{Err: errors.New("the standby still replicates, with a token or a certificate. " +
			"Stop the standby, or withdraw its credentials, and run again: understudy standby unpair")}
	}
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	if err := s.releaseConfirms(ctx); err != nil {
		return "", api.Unavailable{Err: err}
	}
	return EveryStandby, nil
}

// MayReplace returns why ReplaceStandby could harm a third site, or nil. further has the names of those in the settings.
// The replacement revokes the pinned keys, ends the fencing of the former primary and releases confirms. If any of those
// concerned a third site that serves, there would be two primaries without a warning.
func (s *Site) MayReplace(site string, further []string) error {
	sites, own := s.Sites(), s.groups.Link(groups.System)
	for _, name := range further {
		if !slices.ContainsFunc(sites.Sites, func(x roster.Site) bool { return x.Name == name }) {
			return fmt.Errorf("its list of sites lacks %s. Let that site connect. "+
				"If that site is permanently lost, remove it from the setting sites", name)
		}
	}
	pairedFurther := func(x roster.Site) bool { return x.Paired && sites.IsFurther(x.Cluster, site) }
	switch {
	case len(sites.Sites) == 0 && len(s.StandbyPositions()) > 1:
		return errors.New("it cannot tell its standbys apart until one of them has connected")
	case len(sites.Sites) > 0 && (sites.Primary != s.o.Node.ClusterID() || sites.Generation != own.Generation):
		return errors.New("it has yet to update its list of sites")
	case sites.IsFurther(own.Source, site) && !s.failover.Dismissed() && (s.conductor == nil || !s.sourceIsFenced()):
		return errors.New("its former primary is a further site, and is not known to be fenced. Let the two reach each other. " +
			"If that site is permanently lost, run at the primary: understudy standby unpair --force")
	case slices.ContainsFunc(sites.Sites, pairedFurther):
		return errors.New("a further site replicates by its invitation, which a new one would cancel. Stop that site, run " +
			"understudy standby unpair at the primary, and set it up again with tokens")
	}
	return nil
}

// ReplaceStandby is RemoveStandby for another site whose nodes are all empty, and that is about to be invited again. It
// leaves automatic failover on, unless confirms still wait under it and mayDisable returns nil. That is called after the
// site's keys are revoked. If a third site stays, reader selects only the former primary, or is "".
func (s *Site) ReplaceStandby(ctx context.Context, site string, mayDisable func(context.Context) error) (reader string, err error) {
	sites, source := s.Sites(), s.groups.Link(groups.System).Source
	err = s.groups.ReadOnly()
	if err == nil && source != "" && !sites.IsFurther(source, site) { // a third site must still be fenced
		reader = FormerName(source)
		err = s.failover.Dismiss(ctx)
	}
	if err == nil {
		err = s.o.Pairing.Revoke(ctx)
	}
	// A third site that is unreachable may have been promoted. Releasing the confirms that wait for it would make two primaries.
	if err != nil || sites.HasFurther(site) || !s.awaitDisconnection(ctx, stopNoticeTime) {
		return reader, err
	}
	if s.groups.Link(groups.System).Guard.Holds() {
		if err := mayDisable(ctx); err != nil {
			return "", err
		}
		if err := s.failover.Disable(ctx, false); err != nil {
			return "", err
		}
	}
	if s.groups.Link(groups.System).Guard.On() { // automatic failover chooses its standby itself
		return EveryStandby, nil
	}
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	return EveryStandby, s.releaseConfirms(ctx)
}

// lostPrimary returns the former primary, if it is one of three or more sites and is not known to be fenced, or else "".
func (s *Site) lostPrimary() string {
	sites := s.roster.Read()
	if !sites.HasThirdSite() || s.conductor == nil || s.sourceIsFenced() {
		return ""
	}
	return sites.Site(s.groups.Link(groups.System).Source).Cluster
}

// mayRemove returns why the other site may serve clients after its removal, or nil.
func (s *Site) mayRemove() error {
	const risk = "Nothing can then fence that site, so both sites confirm messages if it ever serves"
	suspected, _ := s.splitBrain()
	promoted := s.conductor != nil && s.groups.Link(groups.System).Role == core.RolePromoted && !s.groups.Link(groups.System).Revived()
	switch {
	case s.HasConnectedStandby():
		return api.Conflict{Err: errors.New("the standby is connected, and could be promoted after its removal. " +
			"Stop the standby first, or add --force. " + risk)}
	case suspected, promoted && !s.sourceIsFenced() && !s.failover.Automatic() && !s.failover.Dismissed():
		return api.Conflict{Err: errors.New("the other site is not known to be fenced. " +
			"If the other site is permanently lost, run: understudy standby unpair --force. " + risk)}
	}
	return s.MayForget(EveryStandby)
}

// awaitDisconnection reports whether all standbys are disconnected within a time.
func (s *Site) awaitDisconnection(ctx context.Context, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for s.HasConnectedStandby() {
		if !task.Sleep(ctx, removalPoll) {
			return false
		}
	}
	return true
}

// HasConnectedStandby reports whether a standby replicates from this cluster at present.
func (s *Site) HasConnectedStandby() bool {
	return slices.ContainsFunc(s.readers(), func(r health.Reader) bool { return r.Kind == health.KindStandby && r.Connected() })
}

// HasConnectedStandbyAt is HasConnectedStandby for one site.
func (s *Site) HasConnectedStandbyAt(site string) bool {
	sites, names := s.roster.Read(), s.siteNames()
	return slices.ContainsFunc(s.readers(), func(r health.Reader) bool {
		cluster := roster.ClusterOf(r.Name)
		isThere := cmp.Or(names[cluster], site) == site && !sites.IsFurther(cluster, site)
		return r.Kind == health.KindStandby && r.Connected() && isThere
	})
}

// releaseConfirms makes every group forget its synchronous standby. The next standby that catches
// up takes its place.
func (s *Site) releaseConfirms(ctx context.Context) error {
	release := &entry.LinkGate{Cluster: s.o.Node.ClusterID(), State: entry.GateOff, Text: "an operator has removed the standby"}
	for _, id := range s.groups.Data() {
		released := func() bool { return s.groups.Known(id) && s.groups.Link(id).Confirms == entry.GateOff }
		if released() {
			continue
		}
		if err := s.groups.CommitLocal(ctx, id, release, released); err != nil {
			return fmt.Errorf("confirms may still wait for the standby in group %d: start its nodes, and repeat the command: %w", id, err)
		}
	}
	return nil
}
