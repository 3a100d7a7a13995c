package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// A Cluster reads and changes a fragmented vhost in its first fragment, which has all definitions.
// Code about messages or clients uses one copy of the Cluster per fragment, from the method
// fragments.

// in returns a copy of c that works on the fragment in a group.
func (c *Cluster) in(group uint64) *Cluster {
	pinned := *c
	pinned.fragment = group
	return &pinned
}

// groupOf returns the group of the fragment that c is restricted to, or else first, the vhost's
// first group.
func (c *Cluster) groupOf(first uint64) uint64 { return cmp.Or(c.fragment, first) }

// fragments returns a copy of c for each fragment of a vhost. It returns only c if the vhost has
// none, or c works on one already.
func (c *Cluster) fragments(vhost string) []*Cluster {
	v, _ := c.accounts.Vhost(vhost)
	if v.Fragments == "" || c.fragment != 0 {
		return []*Cluster{c}
	}
	var list []*Cluster
	for _, group := range v.Groups() {
		list = append(list, c.in(group))
	}
	return list
}

// ofSession returns a copy of c that works on the fragment that has a named session.
func (c *Cluster) ofSession(vhost, key string) *Cluster {
	if v, _ := c.accounts.Vhost(vhost); v.Fragments != "" {
		return c.in(session.FragmentOfSession(v.Fragments, key))
	}
	return c
}

// joined returns the rows of all fragments of a vhost, one list after another.
func joined[T any](c *Cluster, vhost string, list func(*Cluster) []T) (rows []T) {
	for i, f := range c.fragments(vhost) {
		if i == 0 {
			rows = list(f)
		} else {
			rows = append(rows, list(f)...)
		}
	}
	return rows
}

// summed returns the rows of a vhost's first fragment, and adds to each the rows with the same name
// in the others.
func summed[T any](c *Cluster, vhost string, list func(*Cluster) []T, name func(*T) string, add func(sum, x *T)) []T {
	all := c.fragments(vhost)
	rows := list(all[0])
	if len(all) == 1 {
		return rows
	}
	byName := make(map[string]*T, len(rows))
	for i := range rows {
		byName[name(&rows[i])] = &rows[i]
	}
	for _, f := range all[1:] {
		others := list(f)
		for i := range others {
			if sum := byName[name(&others[i])]; sum != nil {
				add(sum, &others[i])
			}
		}
	}
	return rows
}

func addExchange(sum, x *core.ExchangeInfo) {
	sum.Counters.In += x.Counters.In
	sum.Counters.Out += x.Counters.Out
	sum.Counters.Confirmed += x.Counters.Confirmed
	sum.Counters.Returned += x.Counters.Returned
	sum.Counters.Dropped += x.Counters.Dropped
	sum.Delayed += x.Delayed
}

// asFragment returns a queue's counts and limits in one fragment as a list of one row. The list is
// empty if the replica does not have the vhost as a fragment.
func (q *detailedQueue) asFragment() []api.QueueFragment {
	if q.Share == nil {
		return []api.QueueFragment{}
	}
	return []api.QueueFragment{{
		Group: q.Share.Group, Ready: q.Ready, Unacknowledged: q.Unacknowledged, Consumers: q.Consumers,
		MaxLength: q.Share.MaxLength, MaxLengthBytes: q.Share.MaxBytes,
	}}
}

// add adds the counts of the same queue in another fragment.
func (q *detailedQueue) add(x *detailedQueue) {
	if q.Fragments == nil {
		q.Fragments = q.asFragment()
	}
	q.Fragments = append(q.Fragments, x.asFragment()...)
	q.QueueInfo.Add(&x.QueueInfo)
	q.Depths, q.Passed, q.HeadBytes = rates.AddTrends(q.Depths, x.Depths), rates.AddTrends(q.Passed, x.Passed), q.HeadBytes+x.HeadBytes
	if x.Head.OK && (!q.Head.OK || x.Head.Value < q.Head.Value) {
		q.Head = x.Head
	}
	if q.IdleSince != "" && (x.IdleSince > q.IdleSince || (x.IdleSince == "" && x.Counters != core.QueueCounters{})) {
		q.IdleSince = x.IdleSince
	}
}

// fragmentNumbers returns the sort keys and filter results of a fragmented vhost's queues, combined
// over the fragments. It does not apply the filter api.OnlyUnackedLong.
func (c *Cluster) fragmentNumbers(p *pace, x numbersRequest) []numberedQueue {
	read := func(x numbersRequest) []numberedQueue {
		return summed(c, x.Vhost, func(f *Cluster) (rows []numberedQueue) {
			each(f, p, x.Vhost, listQueueNumbers, x, rowsAtOnce, func(part []numberedQueue) { rows = append(rows, part...) })
			return rows
		}, func(q *numberedQueue) string { return q.Name }, func(sum, q *numberedQueue) {
			sum.Number += q.Number
			sum.Kept = sum.Kept || q.Kept
		})
	}
	rows := read(numbersRequest{Vhost: x.Vhost, By: x.By})
	for _, only := range x.Only {
		kept := map[string]bool{}
		if only == api.OnlyUnconsumed { // the only filter that one fragment cannot decide
			for _, q := range c.queues(p, x.Vhost) {
				kept[q.Name] = queueFilters[only](&numbered{QueueInfo: *q})
			}
		} else {
			for _, q := range read(numbersRequest{Vhost: x.Vhost, Only: []string{only}}) {
				kept[q.Name] = q.Kept
			}
		}
		for i := range rows {
			rows[i].Kept = rows[i].Kept && kept[rows[i].Name]
		}
	}
	return rows
}

// controlFragments applies an idempotent command in all groups of a vhost at once.
func (c *Cluster) controlFragments(ctx context.Context, v core.RegisteredVhost, cmd entry.Command, shows func(*Cluster) bool) error {
	if v.Fragments == "" {
		return c.controlGroup(ctx, v.Group, cmd, shows)
	}
	failures := make([]error, v.Fragments.Len())
	task.Each(c.log, panics.Request, v.Groups(), func(i int, group uint64) {
		failures[i] = errors.New("internal error") // stays after a panic
		failures[i] = c.in(group).controlGroup(ctx, group, cmd, shows)
	})
	return cmp.Or(failures...)
}

// inAllFragments runs a change of a vhost's first group. If cmd is a policy or a limit, it returns
// once the other fragments have it too.
func (c *Cluster) inAllFragments(ctx context.Context, vhost string, cmd entry.Command, change func() error) error {
	v, _ := c.accounts.Vhost(vhost)
	if k := cmd.Kind(); v.Fragments == "" || (k != entry.KindPolicySet && k != entry.KindPolicyDelete && k != entry.KindVhostLimit) {
		return change()
	}
	if text := core.FragmentRefusal(vhost, cmd); text != "" {
		return errors.New(text)
	}
	if err := c.groups.ReadOnly(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	var own error
	if err := c.o.Fragments.Through(ctx, fragments.Of(v), func() error {
		own = change()
		return own
	}); err != nil && own == nil {
		return api.Unavailable{Err: err}
	}
	return own
}

// declareInFragments applies an import's declarations to a fragmented vhost.
func (c *Cluster) declareInFragments(ctx context.Context, by string, v core.RegisteredVhost, commands []entry.Addressed) error {
	if err := cmp.Or(c.groups.ReadOnly(), c.Err()); err != nil {
		return err
	}
	for chunk := range slices.Chunk(commands, importChunk) {
		if _, err := c.o.Fragments.Change(ctx, fragments.Of(v), by, chunk...); err != nil {
			return refusal(err)
		}
	}
	return nil
}

// fragmentCount returns the number of fragments that a request asks for: 0 for an ordinary vhost.
// now is the vhost if it exists.
func fragmentCount(now core.RegisteredVhost, v api.NewVhost) (int, error) {
	has := now.Fragments.Len()
	if v.Fragments == nil {
		return has, nil
	}
	n := *v.Fragments
	switch {
	case n < 1 || n > core.FragmentsMax:
		return 0, fmt.Errorf("fragments is %d, but must be from 1 to %d", n, core.FragmentsMax)
	case now.ID != "" && n != max(has, 1):
		return 0, api.Conflict{Err: fmt.Errorf(
			"vhost '%s' exists with fragments=%d, which cannot be changed to %d here: see understudy vhosts move --help", now.Name, max(has, 1), n)}
	case n == 1:
		return 0, nil
	}
	return n, nil
}

// placeFragments chooses the groups of a new vhost's fragments: those of its placement rule that
// have the fewest vhosts. With grow it adds the groups that the rule lacks.
func (c *Cluster) placeFragments(ctx context.Context, vhost string, n int, grow bool) (entry.Fragments, error) {
	if err := c.groups.ReadOnly(); err != nil {
		return "", fmt.Errorf("fragments: %w", err)
	}
	rule, total := c.o.Mover.RuleOf(vhost)
	if grow && total < n {
		if err := c.o.Mover.AddGroups(ctx, rule, n); err != nil {
			return "", api.Unavailable{Err: err}
		}
	}
	ids, err := c.groupsFor(ctx, vhost)
	if err != nil {
		return "", err
	}
	if ids == nil {
		ids = c.byVhosts(c.groups.Data())
	}
	if _, total = c.o.Mover.RuleOf(vhost); total < n {
		return "", api.Conflict{Err: fmt.Errorf(
			"%d fragments need %d groups, and rule %s has %d: run understudy groups add %d --rule %s", n, n, rule, total, n-total, safetext.ShellWord(rule))}
	}
	if len(ids) < n {
		return "", api.Unavailable{
			Err: fmt.Errorf("%d fragments need %d groups, and only %d of rule %s serve: start the nodes that are down",
				n, n, len(ids), rule),
		}
	}
	return entry.FragmentsIn(ids[:n]...), nil
}
