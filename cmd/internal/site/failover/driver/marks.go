package driver

import (
	"context"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file has the changes of the failover state that other commands make, also on a stopped node
// whose Raft groups run without the Driver's tasks.

// MarkCopy records that this cluster was restored or recovered from the cluster former, so that it
// looks in the witness for another active site before it serves. That cancels a pending claim. It
// reports whether the former cluster is known to have had automatic failover.
func (d *Driver) MarkCopy(ctx context.Context, cause failover.Cause, former string) (automatic bool, err error) {
	err = d.mark(ctx, func(s *failover.Site, st *failover.State) {
		automatic = s.On()
		if cause == failover.Restored {
			// A backup of a version without the copy of the settings may still have a guard in its log.
			automatic = automatic || d.o.Groups.Link(groups.System).SourceGuard.On()
			st.Settings = failover.Settings{Revision: st.Settings.Revision + 1, After: st.Settings.After}
		}
		st.Claims = false
		if st.Doubt.Cause == "" {
			st.Doubt = failover.Doubt{Cause: cause, Former: former, Automatic: automatic}
		}
	})
	return automatic, err
}

// MarkClaim makes this cluster claim the witness's record as a forced Claim does, once it is not
// fenced. While failover is off, it only gives up a known loss of entries.
func (d *Driver) MarkClaim(ctx context.Context) error {
	return d.mark(ctx, func(s *failover.Site, st *failover.State) {
		st.GiveUpLoss()
		if s.On() {
			st.Settings.Revision++
			s.Claim(st)
		}
	})
}

// ClaimFromHosts makes a restored cluster claim the witness's record, if that is missing or names one of some client
// addresses whose nodes are known to be empty. Any other record may belong to a deployment that still runs, of which this
// one is a copy. It waits for the witness's answer.
func (d *Driver) ClaimFromHosts(ctx context.Context, empty []string) error {
	if err := d.Open(); err != nil || d.witness == nil {
		return err
	}
	seen := d.sight(ctx)
	for ; !seen.Answered; seen = d.sight(ctx) {
		d.o.Logger.Warn("the restore waits for the witness", "witness", d.o.Witness.URL)
		if !task.Sleep(ctx, claimTimeout) {
			return ctx.Err()
		}
	}
	isEmpty := func(host string) bool { return slices.Contains(empty, host) }
	if seen.Record.Seq > 0 && !slices.ContainsFunc(strings.Split(seen.Record.Hosts, ","), isEmpty) {
		return nil
	}
	return d.mark(ctx, func(s *failover.Site, st *failover.State) {
		st.Settings.Revision++
		s.Claim(st)
	})
}

// MarkLoss stops this primary, because a standby has entries that it has lost. It changes nothing if an
// operator has given those up.
func (d *Driver) MarkLoss(ctx context.Context, loss failover.Loss) error {
	isNew := func(st *failover.State) bool { return !st.Loss.Divergence.Found() && !st.HasGivenUp(loss.Standby) }
	if s, _ := d.snapshot(); !isNew(&s.State) {
		return nil
	}
	return d.mark(ctx, func(_ *failover.Site, st *failover.State) {
		if isNew(st) {
			st.Loss = loss
		}
	})
}

// State returns the cluster's stored state.
func (d *Driver) State() *failover.State { return new(d.refresh().State) }

// mark edits the failover state of a cluster that is not a standby.
func (d *Driver) mark(ctx context.Context, edit func(*failover.Site, *failover.State)) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if d.refresh().Standby {
		return nil
	}
	return d.update(ctx, edit)
}

// Dismiss records that an operator has removed the former primary, if there is one.
func (d *Driver) Dismiss(ctx context.Context) error {
	if s := d.refresh(); s.Source == s.State.Dismissed {
		return nil
	}
	return d.mark(ctx, func(s *failover.Site, st *failover.State) { st.Dismissed = s.Source })
}

// Dismissed reports whether an operator has removed this cluster's former primary.
func (d *Driver) Dismissed() bool {
	s, _ := d.snapshot()
	return s.Source != "" && s.State.Dismissed == s.Source
}
