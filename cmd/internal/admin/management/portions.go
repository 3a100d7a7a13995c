package management

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// Whoever looks into a group's state keeps the group from applying, and with it everybody who waits
// for a confirm. So what may be much is read in portions, and every listing reads it here.
const (
	rowsAtOnce       = 256                    // are read in one look
	deliveriesAtOnce = 1024                   // likewise; most are looked at only
	stretch          = time.Millisecond       // that a listing works without a pause:
	pause            = 500 * time.Microsecond // it has no hurry, and would keep a processor busy for seconds
)

// pace has a listing pause now and then.
type pace struct{ since time.Time }

func newPace() *pace { return &pace{time.Now()} }

// look is ask for a part of a listing.
func askPaced[A, R any](c *Cluster, p *pace, vhost string, q *groups.Query[A, R], args A) R {
	c.beforePortion(p)
	return ask(c, vhost, q, args)
}

func (c *Cluster) beforePortion(p *pace) {
	if p.pauseIfDue(); c.portionHook != nil {
		c.portionHook()
	}
}

// breathe pauses if the listing has worked for a stretch.
func (p *pace) pauseIfDue() {
	if time.Since(p.since) > stretch {
		time.Sleep(pause)
		p.since = time.Now()
	}
}

// each visits the portions of a listing in the group of a vhost.
func each[A, T any](c *Cluster, p *pace, vhost string, list groups.Listing[A, T], args A, limit int, visit func([]T)) {
	if home, ok := c.accounts.Vhost(vhost); ok {
		c.read(vhost, c.groupOf(home.Group), func(ctx context.Context) error {
			return list.Each(ctx, c.groups, c.groupOf(home.Group), args, limit, func(part []T) {
				visit(part)
				c.beforePortion(p)
			})
		})
	}
}

// all lists something of one vhost.
func all[T any](c *Cluster, p *pace, vhost string, list groups.Listing[string, T]) []T {
	return slices.Concat(portions(c, p, vhost, list)...)
}

// portions is all without joining the portions.
func portions[T any](c *Cluster, p *pace, vhost string, list groups.Listing[string, T]) (parts [][]T) {
	each(c, p, vhost, list, vhost, rowsAtOnce, func(part []T) { parts = append(parts, part) })
	return parts
}

// What a vhost has, in the order of listings; nothing for a vhost that is not there.

func (c *Cluster) queueNames(p *pace, vhost string) []string {
	names := all(c, p, vhost, listQueueNames)
	slices.Sort(names)
	return slices.Compact(names) // a queue may have gone and come back meanwhile
}

func (c *Cluster) queues(p *pace, vhost string) []*core.QueueInfo {
	return summed(c, vhost, func(f *Cluster) []*core.QueueInfo { return f.ownQueues(p, vhost) },
		func(q **core.QueueInfo) string { return (*q).Name }, func(sum, q **core.QueueInfo) { (*sum).Add(*q) })
}

// ownQueues returns pointers into the portions. One allocation for 100,000 queues would overshoot
// the garbage collector's goal, and every goroutine that allocates then waits for the collection.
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

// policies are few: they are read at once.
func (c *Cluster) policies(p *pace, vhost string) []core.PolicyInfo {
	return askPaced(c, p, vhost, policiesOf, vhost)
}

// gather makes rows of what one vhost has, or with "" all. The groups wait only while items reads.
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
