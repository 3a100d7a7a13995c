package management

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// Reading a group's state blocks the group from applying entries, which delays confirms. So
// listings read in portions, with the functions of this file. They also pause, or a long listing
// would occupy a processor for seconds.
const (
	rowsAtOnce       = 256                    // rows per portion
	deliveriesAtOnce = 1024                   // deliveries per portion; most are examined but not copied
	stretch          = time.Millisecond       // how long a listing works between pauses
	pause            = 500 * time.Microsecond // the length of a listing's pause
)

// pace tracks how long a listing has worked since its last pause.
type pace struct{ since time.Time }

func newPace() *pace { return &pace{time.Now()} }

// askPaced queries a vhost's group as part of a listing, after a pause if one is due.
func askPaced[A, R any](c *Cluster, p *pace, vhost string, q *groups.Query[A, R], args A) R {
	c.beforePortion(p)
	return ask(c, vhost, q, args)
}

func (c *Cluster) beforePortion(p *pace) {
	p.pauseIfDue()
	if c.portionHook != nil {
		c.portionHook()
	}
}

// pauseIfDue sleeps briefly if the listing has worked for longer than the constant stretch allows.
func (p *pace) pauseIfDue() {
	if time.Since(p.since) > stretch {
		time.Sleep(pause)
		p.since = time.Now()
	}
}

// of returns a copy of c whose listings may omit the rows outside a selection.
func (c *Cluster) of(selection core.Selection) *Cluster {
	narrowed := *c
	narrowed.selection = selection
	return &narrowed
}

// each reads a listing from a vhost's group, a limited number of rows at a time, and visits the
// rows of each read.
func each[A, T any](c *Cluster, p *pace, vhost string, list groups.Listing[A, T], args A, limit int, visit func([]T)) {
	if home, ok := c.accounts.Vhost(vhost); ok {
		c.read(vhost, c.groupOf(home.Group), func(ctx context.Context) error {
			return list.Of(c.selection).Each(ctx, c.groups, c.groupOf(home.Group), args, limit, func(part []T) {
				visit(part)
				c.beforePortion(p)
			})
		})
	}
}

// all returns all rows of a listing for one vhost.
func all[T any](c *Cluster, p *pace, vhost string, list groups.Listing[string, T]) []T {
	return slices.Concat(portions(c, p, vhost, list)...)
}

// portions returns the rows of a listing for one vhost, as one slice per portion.
func portions[T any](c *Cluster, p *pace, vhost string, list groups.Listing[string, T]) (parts [][]T) {
	each(c, p, vhost, list, vhost, rowsAtOnce, func(part []T) { parts = append(parts, part) })
	return parts
}

// The following methods list a vhost's objects in the API's order. They return nil for an unknown
// vhost.

func (c *Cluster) queueNames(p *pace, vhost string) []string {
	names := all(c, p, vhost, listQueueNames)
	slices.Sort(names)
	return slices.Compact(names) // a queue that was redeclared during the scan appears twice
}

func (c *Cluster) queues(p *pace, vhost string) []*core.QueueInfo {
	return summed(c, vhost, func(f *Cluster) []*core.QueueInfo { return f.ownQueues(p, vhost) },
		func(q **core.QueueInfo) string { return (*q).Name }, func(sum, q **core.QueueInfo) { (*sum).Add(*q) })
}

// ownQueues lists queues as pointers into the slices in which they were read. One allocation for
// 100,000 queues would overshoot the garbage collector's goal, and every goroutine that allocates
// then waits for the collection.
func (c *Cluster) ownQueues(p *pace, vhost string) (list []*core.QueueInfo) {
	for _, part := range portions(c, p, vhost, listQueues) {
		for i := range part {
			list = append(list, &part[i])
		}
	}
	slices.SortFunc(list, func(a, b *core.QueueInfo) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(list, func(a, b *core.QueueInfo) bool { return a.Name == b.Name })
}

func (c *Cluster) exchanges(p *pace, vhost string) []core.ExchangeInfo {
	return summed(c, vhost, func(f *Cluster) []core.ExchangeInfo { return all(f, p, vhost, listExchanges) },
		func(x *core.ExchangeInfo) string { return x.Name }, addExchange)
}

func (c *Cluster) bindings(p *pace, vhost string) []core.BindingInfo {
	return inOrder(all(c, p, vhost, listBindings))
}

// inOrder sorts bindings, and leaves out those that were read twice.
func inOrder(list []core.BindingInfo) []core.BindingInfo {
	slices.SortFunc(list, core.BindingInfo.Compare)
	return slices.CompactFunc(list, func(a, b core.BindingInfo) bool { return a.Compare(b) == 0 })
}

func (c *Cluster) consumers(p *pace, vhost string) []core.ConsumerInfo {
	list := joined(c, vhost, func(f *Cluster) []core.ConsumerInfo { return all(f, p, vhost, listConsumers) })
	slices.SortStableFunc(list, func(a, b core.ConsumerInfo) int { return cmp.Compare(a.Queue, b.Queue) })
	return list
}

func (c *Cluster) channels(p *pace, vhost string) []core.ChannelInfo {
	return joined(c, vhost, func(f *Cluster) []core.ChannelInfo {
		if f.stuck(vhost) { // the overview and the metrics count channels, and must answer
			return nil
		}
		return all(f, p, vhost, listChannels)
	})
}

func (c *Cluster) sessions(p *pace, vhost string) []core.SessionInfo {
	return joined(c, vhost, func(f *Cluster) []core.SessionInfo { return all(f, p, vhost, listSessions) })
}

// deliveries visits a vhost's deliveries that await their settlement.
func (c *Cluster) deliveries(p *pace, vhost string, of core.Held, visit func(core.DeliveryInfo)) {
	for _, f := range c.fragments(vhost) {
		each(f, p, vhost, listDeliveries, heldIn{vhost, of}, deliveriesAtOnce, func(part []core.DeliveryInfo) {
			for _, x := range part {
				visit(x)
			}
		})
	}
}

// policies returns a vhost's policies. They are few, so it reads them in one portion.
func (c *Cluster) policies(p *pace, vhost string) []core.PolicyInfo {
	return askPaced(c, p, vhost, policiesOf, vhost)
}

// gather reads the items of a vhost, or of all vhosts if vhost is "", and converts them to rows.
// The conversion does not block any group.
func gather[T, R any](c *Cluster, vhost string, items func(p *pace, vhost string) []T, row func(item T) R) []R {
	var lists [][]T
	n, p := 0, newPace()
	for _, name := range c.vhostsToList(vhost) {
		list := items(p, name)
		lists, n = append(lists, list), n+len(list)
	}
	// The runtime cannot interrupt the copy of a growing slice, and a garbage collection that
	// begins meanwhile stops every client until the copy ends.
	rows := make([]R, 0, n)
	for _, list := range lists {
		for _, item := range list {
			rows = append(rows, row(item))
		}
	}
	return rows
}
