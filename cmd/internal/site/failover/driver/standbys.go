package driver

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// This file keeps two standbys of one primary from both taking over.

// checkSuccessor returns an error if another standby may be promoted without force. The node has caught up.
func (d *Driver) checkSuccessor(s *failover.Site) error {
	sites := d.roster.Await()
	if !d.refresh().Standby || sites.MayPromote(s.Cluster, s.Source) {
		return nil
	}
	var others []string
	for _, other := range sites.OtherStandbys(s.Cluster, s.Source) {
		others = append(others, cmp.Or(other.Name, other.Cluster))
	}
	return promotionRefusal(s, "this standby is not the primary's successor, so first make sure that no other one is promoted: "+
		strings.Join(others, ", "))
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
	return api.Unavailable{Err: fmt.Errorf("automatic failover is on, but no other standby takes over until the successor has learnt of it. "+
		"Bring back that standby, or stop it permanently and run: understudy standby forget %s", safetext.ShellWord(d.o.Reader(s.Successor)))}
}
