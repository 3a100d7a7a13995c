package driver

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
)

// This file decides on an operator's promotion of a standby.

// MayPromote returns nil if an operator may promote this standby without force: failover is off and
// failover.Promotion allows it, or the rules of failover have promoted the standby, which MayPromote waits for if they
// are about to.
func (d *Driver) MayPromote(ctx context.Context) error {
	s := d.refresh()
	var p failover.Promotion
	if s.Standby && !s.On() {
		// A node that lags could miss the enabling of failover, or use a permission that its leader has given back.
		if err := d.catchUp(ctx); err != nil {
			return err
		}
		p = d.o.Survey(ctx)
		p.Unaware, _ = d.unaware(ctx)
		s = d.refresh()
	}
	switch {
	case !s.Standby:
		return nil
	case s.On():
		return d.awaitFailover(ctx, &s)
	}
	p.Rivals = rivals(d.roster.Await(), &s)
	if reason := p.NeedsForce(); reason != "" {
		return promotionRefusal(&s, reason)
	}
	return nil
}

func promotionRefusal(s *failover.Site, reason string) error {
	return conflict("%s. If the primary is permanently lost, or certainly down, run: %s. "+
		"Confirmed messages that this standby lacks are then lost, and a primary that is still running may confirm too",
		reason, promote.Forced(s.Source))
}

// unaware asks the witness, and returns why this standby cannot be sure that failover is off, or "".
// It also returns the witness's record.
func (d *Driver) unaware(ctx context.Context) (reason string, r failover.Record) {
	if d.witness == nil {
		return "", r
	}
	s, n := d.snapshot()
	seen := d.glance(ctx)
	return failover.Unaware(&s, &n, seen), seen.Record
}

// glance reads the witness's key. Unlike sight, it leaves the record unknown to the failover rules, so
// that a record which is new to this standby refuses a repeated promotion too.
func (d *Driver) glance(ctx context.Context) failover.Sighting {
	ctx, cancel := context.WithTimeout(ctx, sightTimeout)
	defer cancel()
	r, _, err := get(ctx, d.witness.Record)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.glanced = failover.Sighting{Tried: true, Answered: err == nil, Record: r}
	return d.glanced
}

// awaitFailover returns nil once the rules have promoted this standby, or else why they do not.
func (d *Driver) awaitFailover(ctx context.Context, s *failover.Site) error {
	timeout := s.State.Settings.Timeout()
	ctx, cancel := context.WithTimeout(ctx, 3*timeout)
	defer cancel()
	begun := d.now()
	reason := "the primary still renews its role at the witness"
	d.await(ctx, func(s *failover.Site, n *failover.Node) bool {
		switch why := failover.Unprotected(s, n, d.now()); {
		case !s.Standby, n.Known.Active == s.Cluster:
			return !s.Standby
		case n.Heard > begun:
			reason = "the primary is running; `understudy standby switchover` changes the roles without loss"
		case why != "":
			reason = why
		default:
			return false
		}
		return d.now()-begun > timeout/3
	})
	if now := d.refresh(); !now.Standby {
		return nil
	}
	return promotionRefusal(s, "automatic failover does not allow a promotion: "+reason)
}

// PrepareForce enables failover in a standby that is about to be promoted by force, if only the
// witness knows that its primary had it on. The promoted cluster then updates the record, which
// stops the former primary.
func (d *Driver) PrepareForce(ctx context.Context) error {
	s := d.refresh()
	if !s.Standby || s.State.Settings.Enabled {
		return nil
	}
	reason, r := d.unaware(ctx)
	if r.Seq > 0 {
		d.noteSighting(r, nil)
	}
	if reason == "" || r.Seq == 0 || r.Active != s.Source {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return d.change(ctx, func(_ *failover.Site, st *failover.State) {
		st.Settings.Enabled = true
		st.Settings.Pair = r.Pair
	})
}
