package driver

import (
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
)

// This file decides whether a site may act as the active one, and which command makes it so. Refusals
// and the remedies of problems both come from here.

var promote = api.Command("standby", "promote")

// MayActAsPrimary returns an api.Conflict unless this cluster is a primary that may serve clients. It
// guards each action that can cost the other site its data, which may be the only current copy.
func (d *Driver) MayActAsPrimary() error {
	refusal := d.Refusal()
	s, _ := d.snapshot()
	if err := d.roleRefusal(&s); err != nil || refusal == nil {
		return err
	}
	return conflict("this cluster may not be the active site (see `understudy problems`): %w%s", refusal, d.Advice())
}

// roleRefusal returns an error if the cluster is a standby or is fenced.
func (d *Driver) roleRefusal(s *failover.Site) error {
	switch {
	case s.Standby:
		return conflict("this cluster is a standby: run the command against a node of the primary%s", d.Advice())
	case s.Stopped:
		return conflict("this cluster is a former primary: run the command against a node of the primary%s", d.Advice())
	}
	return nil
}

// Advice returns the sentence with ToServe that is appended to a refusal, or "".
func (d *Driver) Advice() string {
	next := d.ToServe()
	if next == nil {
		return ""
	}
	return ". If the other site is permanently lost, make this one serve: " + next.String()
}

// ToServe returns the command that makes this site serve after the loss of the other, or nil if it
// needs none.
func (d *Driver) ToServe() *api.NextCommand {
	if s, _ := d.snapshot(); s.Stopped {
		return promote.Forced(d.o.Successor()).AfterLoss()
	}
	p := d.o.AfterLoss()
	d.mu.Lock()
	defer d.mu.Unlock()
	switch c := d.contest(); {
	case d.site.Standby && d.needsForce(p):
		return promote.Forced(d.site.Source).AfterLoss()
	case d.site.Standby:
		return promote.AfterLoss()
	case c != nil && c.Blocks:
		return api.Command("failover", "claim").Forced(c.Active).AfterLoss()
	case errors.Is(d.refusal(), ErrLease):
		return api.Command("failover", "disable").Forced(d.node.Known.Standby).AfterLoss()
	}
	return nil
}

// needsForce reports whether MayPromote would refuse, by the latest answers of the witness and the
// primary. d.mu is held.
func (d *Driver) needsForce(p failover.Promotion) bool {
	s, n, now := &d.site, &d.node, d.now()
	if s.On() {
		return failover.Unprotected(s, n, now) != ""
	}
	p.Rivals = rivals(d.roster.Last(), s)
	if s.HasWitness {
		p.Unaware = failover.Unaware(s, n, d.glanced)
	}
	return p.NeedsForce() != ""
}

// Pair returns the id of the witness's series of records, which each claim extends.
func (d *Driver) Pair() string {
	s, _ := d.snapshot()
	return s.State.Settings.Pair
}

// Claimed reports whether this cluster serves by its own claim.
func (d *Driver) Claimed() bool {
	s, _ := d.snapshot()
	return s.Claimed() && d.Contest() == nil
}
