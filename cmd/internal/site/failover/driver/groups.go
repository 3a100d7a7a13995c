package driver

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
)

// This file reads the data groups, of which this node may have no replica.

// queryTimeout is how long the groups on other nodes are waited for.
const queryTimeout = 2 * time.Second

// groupPolicies summarises the policies of one group's vhosts.
type groupPolicies struct {
	OnLoss  time.Duration // the shortest link-on-loss time that a policy gives, or 0
	Default bool          // some vhost uses the default link-on-loss time
	Lossy   []string      // the vhosts that may lose confirms
}

var policiesQuery = groups.NewQuery("failover.policies", func(m *core.View, _ struct{}) (p groupPolicies) {
	for _, c := range m.GuardedConfirms() {
		p.OnLoss = shorter(p.OnLoss, time.Duration(c.Degrade)*time.Millisecond)
		p.Default = p.Default || c.Degrade == 0
		if c.Mode != core.ConfirmSync {
			p.Lossy = append(p.Lossy, c.Vhost)
		}
	}
	return p
})

// shorter returns the shorter of two times. One that is not positive does not count.
func shorter(a, b time.Duration) time.Duration {
	if b <= 0 {
		return a
	}
	return min(cmp.Or(a, b), b)
}

// readPolicies finds the shortest time for which a vhost waits for a lost standby (link-on-loss),
// and the vhosts that may lose confirmed messages in a failover. For a group that does not respond
// it uses the last response; without one, it assumes that all the group's vhosts may lose messages.
func (d *Driver) readPolicies(ctx context.Context, s *failover.Site) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	set := d.o.Groups
	ids := set.Data()
	answers, _ := policiesQuery.AskEach(ctx, set, ids, struct{}{})
	var p policies
	for _, id := range ids {
		if answer, ok := answers[id]; ok {
			d.groupPolicies[id] = answer
		}
		g, known := d.groupPolicies[id]
		if !known {
			g.Lossy = vhostsOf(set, id)
		}
		if p.onLoss, p.lossy = shorter(p.onLoss, g.OnLoss), append(p.lossy, g.Lossy...); g.Default {
			p.onLoss = shorter(p.onLoss, s.State.Settings.DefaultOnLoss())
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.policies = p
}

func vhostsOf(set *groups.Set, group uint64) (names []string) {
	set.TryView(groups.System, func(m *core.View) {
		for _, v := range m.RegisteredVhosts() {
			if slices.Contains(v.Groups(), group) {
				names = append(names, v.Name)
			}
		}
	})
	return names
}

// Lossless reports whether every vhost is known to be in mode sync, by the policies that are
// applied now.
func (d *Driver) Lossless() bool {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	return !slices.ContainsFunc(d.o.Groups.Data(), func(id uint64) bool {
		p, err := policiesQuery.Ask(ctx, d.o.Groups, id, struct{}{})
		return len(p.Lossy) > 0 || (err != nil && len(vhostsOf(d.o.Groups, id)) > 0)
	})
}

// groupProgress has a replica's applied index, and the group's guard at that index: the counter
// that is odd while confirms wait for the standby.
type groupProgress struct {
	Applied uint64
	Guard   entry.Guard
	Reader  string // the standby of that guard
}

var progressQuery = groups.NewServedQuery[struct{}, groupProgress]("failover.progress")

func progressOf(r *groups.Replica, _ struct{}) (p groupProgress, err error) {
	p.Applied, _ = r.State.Applied()
	l, _ := r.State.Link()
	p.Guard = l.Guard
	p.Reader = l.ConfirmsFor
	return p, nil
}

// AwaitStandby returns once the standby has everything that this node has applied or has seen
// applied elsewhere, or at once if confirms do not wait for it. The error is that of ctx.
func (d *Driver) AwaitStandby(ctx context.Context) error {
	set := d.o.Groups
	mayWait := func(id uint64) bool {
		l := set.Link(id)
		return l.Guard.On() || l.Waits()
	}
	if s, _ := d.snapshot(); !s.On() && !slices.ContainsFunc(set.All(), mayWait) {
		return nil
	}
	for ids := set.All(); len(ids) > 0; task.Sleep(ctx, stepInterval) {
		if err := ctx.Err(); err != nil {
			return err
		}
		answers, failed := progressQuery.AskEach(ctx, set, ids, struct{}{})
		for id, p := range answers {
			if err := d.awaitGroup(ctx, id, p); err != nil {
				return err
			}
		}
		// A primary whose confirms do not wait for the standby can ignore groups that have not responded.
		if ids = slices.Collect(maps.Keys(failed)); len(ids) == 0 || !d.governing(groups.System).Waits() {
			break
		}
	}
	return nil
}

// StandbyReports reports whether the standby for which AwaitStandby waits is in contact with this node.
func (d *Driver) StandbyReports() bool { return d.o.StandbyReports() }

// governing returns the replication state that decides whether a group's changes wait for the standby. A new group has
// no guard yet, and uses the system group's. The system group has no mode, and waits if any other group does.
func (d *Driver) governing(id uint64) core.Link {
	set := d.o.Groups
	own, system := set.Link(id), set.Link(groups.System)
	if own.Guard.Number == 0 && system.Guard.On() {
		return system
	}
	if id == groups.System && !own.Guard.On() {
		for _, data := range set.Data() {
			if l := set.Link(data); l.Waits() {
				return l
			}
		}
	}
	return own
}

// awaitGroup waits until the standby has replicated a group up to p, or the group's confirms no longer wait for the standby.
func (d *Driver) awaitGroup(ctx context.Context, id uint64, p groupProgress) error {
	for ; ctx.Err() == nil; task.Sleep(ctx, 2*time.Millisecond) {
		l := d.governing(id)
		holds, reader := l.Waits(), l.ConfirmsFor
		if p.Guard.Over(l.Guard) {
			holds, reader = p.Guard.Holds(), p.Reader
		}
		if !holds || d.o.Position(reader, id) >= p.Applied {
			return nil
		}
	}
	return ctx.Err()
}

// applied returns the last entry of each group that this node has applied or heard of.
func (d *Driver) applied() (indexes []uint64) {
	for _, status := range d.o.Groups.Statuses() {
		indexes = append(indexes, status.Applied)
	}
	return indexes
}

// complete reports whether the present voters are a quorum of every group, and would be one if the
// joining nodes had votes. A node that joins is a learner of every group; proxies and most nodes of
// a large cluster are learners of the system group for ever.
func complete(statuses []replication.Status, present func(node uint64) bool) bool {
	joining := slices.Clone(statuses[groups.System].Learners)
	for _, g := range statuses {
		joining = slices.DeleteFunc(joining, func(id uint64) bool { return !slices.Contains(g.Learners, id) })
	}
	for _, g := range statuses {
		absent := len(slices.DeleteFunc(slices.Clone(g.Voters), present))
		if len(g.Voters)-absent <= absent+len(joining) {
			return false
		}
	}
	return true
}

// cutOff reports whether a group lacks a quorum of present voters. Groups with fewer than three voters do not count, or
// else each restart of a single node would be a failover.
func cutOff(statuses []replication.Status, present func(node uint64) bool) bool {
	return slices.ContainsFunc(statuses, func(g replication.Status) bool {
		absent := len(slices.DeleteFunc(slices.Clone(g.Voters), present))
		return len(g.Voters) >= 3 && len(g.Voters)-absent <= absent
	})
}
