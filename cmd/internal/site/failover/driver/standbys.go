package driver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/linkmode"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/replication"
)

// This file keeps two standbys of one primary from both taking over.

// rivals returns failover.Promotion.Rivals.
func rivals(sites *roster.View, s *failover.Site) string {
	if sites.MayPromote(s.Cluster, s.Source) {
		return ""
	}
	var others []string
	for _, other := range sites.OtherStandbys(s.Cluster, s.Source) {
		others = append(others, cmp.Or(other.Name, other.Cluster))
	}
	return strings.Join(others, ", ")
}

// checkRequired returns an error if an absent standby relies on the default mode. With automatic failover, that mode lets
// the primary continue alone, while this standby could still be promoted without force.
func (d *Driver) checkRequired() error {
	sites := d.roster.Await()
	reader := d.o.Reader(sites.Required)
	connected := func(h replication.Hold) bool { return h.Name == reader && h.Silent < 2 }
	chosen := linkmode.Blocks(d.o.Groups.Parameter(api.ModeParameter), linkmode.Default{})
	if sites.Required == "" || chosen || slices.ContainsFunc(d.o.Groups.Node().Holds(), connected) {
		return nil
	}
	return conflict("confirms wait for a standby that is absent. Bring it back, or stop it permanently and run: "+
		"understudy standby forget --force %s", safetext.ShellWord(reader))
}

// MaySwitchTo returns an error if another standby than the target of a switchover could take over automatically. It
// would take the fenced primary's silence for a failure.
func (d *Driver) MaySwitchTo(target string) error {
	s := d.refresh()
	guard := s.Guards[0]
	waived := s.State.Waived >= guard.Number
	if s.Standby { // only the primary knows of the waiver, and checks it
		waived = s.State.Settings.Paused
	}
	if !guard.Holds() || guard.Standby == target || waived {
		return nil
	}
	return conflict("automatic failover could also promote the standby %s. First run at the primary: understudy failover pause", guard.Standby)
}

// noteAnnouncement sets failover.State.Announced once the successor has the replicated copy of the settings. The log
// is the only way to inform a standby that has no witness setting.
func (d *Driver) noteAnnouncement(ctx context.Context, s *failover.Site) {
	if s.Term == 0 || s.Standby || s.Stopped || !s.State.Settings.Enabled || s.State.Announced {
		return
	}
	d.mu.Lock()
	copied := d.mirror
	d.mu.Unlock()
	sites := d.roster.Await() // read after the copy, so that any later successor is named after it in the log
	informed := sites.Successor == "" || d.o.Position(d.o.Reader(sites.Successor), groups.System) >= copied.since
	if sites.Primary != s.Cluster || copied.settings != s.State.Settings || !informed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	st := s.State
	st.Revision++
	st.Announced = true
	if err := d.save(ctx, s, st); err != nil {
		d.o.Logger.Debug("the announcement of automatic failover has to wait", "error", err)
	}
}

// awaitAnnouncement returns an error if the successor keeps another standby from taking over.
func (d *Driver) awaitAnnouncement(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout/2)
	defer cancel()
	if d.await(ctx, func(s *failover.Site, n *failover.Node) bool { return !s.Bypasses(n.Peer.Cluster) }) {
		return nil
	}
	s, _ := d.snapshot()
	return api.Unavailable{Err: fmt.Errorf("automatic failover is on, but no other standby takes over until the one that is next in line "+
		"has learnt of it. Bring back that standby, or stop it permanently and run: understudy standby forget %s",
		safetext.ShellWord(d.o.Reader(s.Successor)))}
}
