package driver

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
)

// This file looks in the witness for another active site, and claims or clears the record.

const (
	// sightTimeout is how long a node waits for the witness before it decides without an answer.
	sightTimeout = 1500 * time.Millisecond
	// claimTimeout is how long the command waits for its claim to reach the witness.
	claimTimeout = 5 * time.Second
	// watchInterval is the time between two reads of the witness while automatic failover is off.
	watchInterval = 2 * time.Second
)

// ErrContested is wrapped by the refusal of a primary that has to assume that another site is
// active.
var ErrContested = errors.New("another site may be active")

var errUnchecked = errors.New("this node has not yet checked the witness for another active site")

// sight reads the witness's key directly, and remembers the result.
func (d *Driver) sight(ctx context.Context) failover.Sighting {
	ctx, cancel := context.WithTimeout(ctx, sightTimeout)
	defer cancel()
	r, _, err := get(ctx, d.witness.Record)
	return d.noteSighting(r, err)
}

// noteSighting remembers the result of a read of the witness's key.
func (d *Driver) noteSighting(r failover.Record, err error) failover.Sighting {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sighting.Tried = true
	d.sighting.Answered = err == nil
	d.sightErr = err
	if err == nil {
		d.sighting.Record = r
		d.node.Learn(&d.site, r, d.now())
	}
	if (err == nil && r.Seq == 0) || errors.Is(err, errNotRecord) {
		d.vacant = true
		d.site.Founding = false
	}
	return d.sighting
}

// review reads the witness once at the node's start, and again while the cluster has a doubt or a
// claim to settle. Every node does so, because the leader may have no path to the witness.
func (d *Driver) review(ctx context.Context, s *failover.Site) {
	d.mu.Lock()
	seen := d.sighting
	d.mu.Unlock()
	switch {
	case d.witness == nil:
	case !seen.Tried:
		d.sight(ctx)
	case s.State.Claims, s.Contested(seen.Record).Cause != "", s.Misses(seen.Record):
		if err := d.settle(ctx); err != nil {
			d.o.Logger.Debug("the check for another active site has to wait", "error", err)
		}
	}
}

// watch reads the witness while automatic failover is off. A primary that has had it on learns of
// another site's claim that way. A standby without its primary learns whether a promotion needs force.
func (d *Driver) watch(ctx context.Context, s *failover.Site) {
	if d.witness == nil || s.On() || s.Stopped || d.now()-d.watched < watchInterval {
		return
	}
	d.watched = d.now()
	switch _, n := d.snapshot(); {
	case s.Standby && d.now()-n.Heard >= watchInterval:
		d.glance(ctx)
	case !s.Standby && s.State.Settings.Pair != "":
		d.sight(ctx)
	}
}

// Unchecked reports whether this node has formed a new primary, and may still have to find another
// active site in the witness.
func (d *Driver) Unchecked() bool {
	s, _ := d.snapshot()
	return s.Founding && s.State.Settings.Revision == 0
}

// settle takes one step of failover.Review. The node catches up after it has read the record, so
// that it cannot repeat a claim that another node has completed.
func (d *Driver) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	r, version, err := get(ctx, d.witness.Record)
	d.noteSighting(r, err)
	if err != nil {
		return err
	}
	if _, err := d.o.Groups.CatchUp(ctx, groups.System); err != nil {
		return err
	}
	d.refresh()
	s, n := d.snapshot()
	switch a := failover.Review(&s, &n, r); a.Kind {
	case failover.Write:
		d.o.Logger.Warn("this cluster claims the witness's record", "former_active", r.Active)
		return swap(ctx, d.witness.Record, version, a.Record)
	case failover.Save:
		return d.save(ctx, &s, a.State)
	}
	return nil
}

// Contest returns why another site may be active beside this primary, or nil.
func (d *Driver) Contest() *api.Contest {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.contest()
}

// contest is Contest with d.mu held.
func (d *Driver) contest() *api.Contest {
	s, r := &d.site, d.sighting.Record
	doubt := s.Contested(r)
	c := &api.Contest{Cause: string(doubt.Cause), Blocks: true, Answered: d.sighting.Answered}
	if r.Active != s.Cluster {
		c.Active = r.Active
	}
	if doubt.Cause == failover.Behind {
		c.Active = s.State.Loss.Standby
		c.Reason = health.DescribeLoss(c.Active, s.State.Loss.Divergence)
		return c
	}
	var finding string
	switch stored := s.State.Doubt; {
	case doubt.Cause == "" && (!stored.Automatic || s.Standby || s.Stopped):
		return nil
	case doubt.Cause == "":
		doubt = stored
		c = &api.Contest{Cause: string(stored.Cause)}
		finding = "this node has no witness to ask"
	case c.Active != "":
		finding = "the witness names cluster " + c.Active + " as the active site"
	case d.sightErr != nil:
		finding = "the witness cannot be read: " + d.sightErr.Error()
	case !c.Answered:
		finding = "the witness has not answered"
	default:
		finding = "the witness has no record of the other site"
	}
	c.Reason = origin(doubt) + ", and " + finding
	return c
}

// origin describes the cause of a doubt.
func origin(doubt failover.Doubt) string {
	switch {
	case doubt.Cause == failover.Displaced:
		return "another cluster has claimed the witness's record"
	case doubt.Cause == failover.Founded:
		return "this cluster was formed without data"
	case doubt.Automatic:
		return fmt.Sprintf("this cluster was %s from cluster %s, which had automatic failover", doubt.Cause, doubt.Former)
	}
	return fmt.Sprintf("this cluster was %s from cluster %s", doubt.Cause, doubt.Former)
}

// contestRefusal returns an error if this node must not serve because another site may be active.
// d.mu is held.
func (d *Driver) contestRefusal() error {
	s := &d.site
	// This holds even if automatic failover seems off, because the data may be a copy from before it was enabled.
	if s.HasWitness && !d.sighting.Tried && !s.Standby && !s.Stopped {
		return errUnchecked
	}
	// A node that has had a lease only lags. One that has just started may have an older copy of its data.
	if !s.Held() && !s.Stopped && s.Misses(d.sighting.Record) && !d.history.leased {
		return errUnchecked
	}
	if c := d.contest(); c != nil && c.Blocks {
		if d.sightErr != nil { // it may quote the store's response, and callers without a login see a refusal
			c.Reason = strings.TrimSuffix(c.Reason, ": "+d.sightErr.Error())
		}
		return fmt.Errorf("%w: %s", ErrContested, c.Reason)
	}
	return nil
}

// claimRefusal returns the refusal that leads the operator to a forced claim.
func claimRefusal(reason string) error {
	return conflict("%s. %s %s", reason, api.ClaimRemedy, api.ClaimRisk)
}

// Claim makes this primary the active site, whatever the witness's record says. Without force it
// changes nothing, and returns an error if a claim is needed.
func (d *Driver) Claim(ctx context.Context, force bool) error {
	return d.primaryCommand(ctx, func(ctx context.Context, s *failover.Site) error {
		if d.witness == nil && s.State.Doubt.Cause == "" && !s.Held() {
			return api.Conflict{Err: errNoWitness}
		}
		reason := d.claimReason(ctx, s)
		switch {
		case reason == "":
			return nil
		case !force:
			return claimRefusal(reason)
		}
		err := d.change(ctx, func(s *failover.Site, st *failover.State) {
			if s.HasWitness {
				s.Claim(st)
			} else { // a witness that is set later may belong to a pair that this copy must not disturb
				st.Doubt = failover.Doubt{}
				st.GiveUpLoss()
			}
		})
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, claimTimeout)
		defer cancel()
		d.await(ctx, func(s *failover.Site, _ *failover.Node) bool { return !s.State.Claims })
		return nil
	})
}

// claimReason returns why this cluster cannot count as the active site without a claim, or "".
func (d *Driver) claimReason(ctx context.Context, s *failover.Site) string {
	var seen failover.Sighting
	if d.witness != nil {
		seen = d.sight(ctx)
	}
	switch c := d.Contest(); {
	case c != nil:
		return c.Reason
	case !seen.Answered:
		return "the witness does not answer"
	case seen.Record.Seq > 0 && seen.Record.Active != s.Cluster:
		return "the witness names cluster " + seen.Record.Active + " as the active site"
	}
	return ""
}

// Reset empties the witness's key, so that another pair can use it. Failover must be off. Without
// force the record must name this cluster, or the one that it has replaced.
func (d *Driver) Reset(ctx context.Context, force bool) error {
	return d.command(ctx, func(ctx context.Context, s *failover.Site) error {
		switch {
		case d.witness == nil:
			return api.Conflict{Err: errNoWitness}
		case s.On():
			return conflict("automatic failover needs the record, so turn it off first: understudy failover disable")
		}
		r, version, err := get(ctx, d.witness.Record)
		unknown := errors.Is(err, errNotRecord)
		own := r.Active == s.Cluster || (r.Active == s.Source && r.Generation < s.Generation)
		switch {
		case err != nil && !unknown:
			return d.witnessFailure(err)
		case unknown && !force:
			return api.Conflict{Err: err}
		case r.Seq == 0 && !unknown:
			return nil
		case !own && !force:
			return conflict("the record names cluster %s as the active site. If the other site is permanently lost, run: "+
				"understudy failover reset --force. A pair that still uses the record then loses its automatic failover, "+
				"and nothing keeps its primary from serving beside this cluster", r.Active)
		}
		return d.witnessFailure(d.witness.Record.Swap(ctx, version, []byte(clearedValue)))
	})
}

// witnessFailure returns the error of a command whose request to the witness has ended with err, or
// nil.
func (d *Driver) witnessFailure(err error) error {
	if err == nil {
		return nil
	}
	return api.Unavailable{Err: fmt.Errorf("the witness %s cannot be used: %w", d.o.Witness.URL, err)}
}
