package driver

import (
	"cmp"
	"context"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
)

// This file keeps two standbys of one primary from both taking over.

// checkSuccessor returns an error if another standby may be promoted without force.
func (d *Driver) checkSuccessor(ctx context.Context, s *failover.Site) error {
	// A node that lags could use a permission that its leader has given back.
	if d.roster.Await().Revision > 0 {
		if err := d.catchUp(ctx); err != nil {
			return err
		}
	}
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
