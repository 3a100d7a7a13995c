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
		s.awaitDisconnection(ctx, stopNoticeTime, s.HasConnectedStandby) // mayRemove reports a standby that stays connected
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
	if s.cfg.Sites == "" || !s.roster.Read().HasThirdSite() { // among several declared sites, the partner may be one that stays
		if err := s.o.Pairing.Revoke(ctx); err != nil {
			return "", err
		}
	}
	if !s.awaitDisconnection(ctx, removalTimeout, s.HasConnectedStandby) {
		if lost := s.lostPrimary(); lost != "" { // the standby is a third site, which stays
			return FormerName(lost), nil
		}
		return "", api.Conflict{Err: errors.New("a standby still replicates, with credentials that this command cannot revoke. " +
			"Stop the standby, or withdraw its credentials, and run again: understudy standby unpair")}
	}
	if err := s.releaseConfirms(ctx); err != nil {
		return "", api.Unavailable{Err: err}
	}
	return EveryStandby, nil
}

// lostPrimary returns the former primary, if it is one of three or more sites and is not known to refuse clients, or else "".
func (s *Site) lostPrimary() string {
	sites := s.roster.Read()
	if !sites.HasThirdSite() || s.conductor == nil || s.sourceIsFenced() {
		return ""
	}
	return sites.Site(s.groups.Link(groups.System).Source).Cluster
}

// mayRemove returns why the other site may serve clients after its removal, or nil.
func (s *Site) mayRemove() error {
	const risk = "Nothing can then stop that site from serving, so both sites confirm messages if it ever serves"
	suspected, _ := s.splitBrain()
	promoted := s.conductor != nil && s.groups.Link(groups.System).Role == core.RolePromoted && !s.groups.Link(groups.System).Revived()
	switch {
	case s.HasConnectedStandby():
		return api.Conflict{Err: errors.New("the standby is connected, and could be promoted after its removal. " +
			"Stop the standby first, or add --force. " + risk)}
	case suspected, promoted && !s.sourceIsFenced() && !s.failover.Automatic() && !s.failover.Dismissed():
		return api.Conflict{Err: errors.New("the other site is not known to refuse clients. " +
			"If the other site is permanently lost, run: understudy standby unpair --force. " + risk)}
	}
	return s.MayForget(EveryStandby)
}

// awaitDisconnection reports whether connected turns false within a time.
func (s *Site) awaitDisconnection(ctx context.Context, timeout time.Duration, connected func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for connected() {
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
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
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
