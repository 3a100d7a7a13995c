package management

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	readyPoll   = 100 * time.Millisecond
	sampleShare = 20 // after a sampling pass, wait at least this many times its duration
)

// sampleQueues takes samples until ctx is done. It starts once the node is ready: before that the
// queues are still being replayed, which would look like empty queues and a burst of traffic.
func (c *Cluster) sampleQueues(ctx context.Context) {
	for started := false; ; {
		began, wait := time.Now(), readyPoll
		if started = started || c.o.Node.Ready() == nil; started {
			sampleConnections(c.traffic, began.UnixMilli(), c.clients.Endpoints())
			c.sample(began)
			wait = max(time.Until(began.Truncate(rates.SampleInterval).Add(rates.SampleInterval)), sampleShare*time.Since(began))
		}
		if !task.Sleep(ctx, wait) {
			return
		}
	}
}

func sampleConnections(m *rates.Meter, stamp int64, connections []*endpoint.Conn) {
	m.Begin(stamp)
	for _, x := range connections {
		m.Note(stamp, rates.Connection(x.Name()), rates.ConnectionCounts(x.Messages()))
	}
	m.End(stamp)
}

// connectionStats returns a connection's counts of messages, with their rates.
func connectionStats(m *rates.Meter, x *endpoint.Info) *api.ConnectionStats {
	t := m.Trends(time.Now(), api.Range{}, []rates.Subject{rates.Connection(x.Name)}, 0, rates.ConnectionCounts(x.Published, x.Delivered))
	return &api.ConnectionStats{
		Published:   x.Published,
		PublishRate: api.Rate{Rate: t[0].Rate},
		Delivered:   x.Delivered,
		DeliverRate: api.Rate{Rate: t[1].Rate},
	}
}

// sample samples the vhosts of this node's replicas.
func (c *Cluster) sample(now time.Time) {
	stamp, p := now.UnixMilli(), newPace()
	c.meter.Begin(stamp)
	for _, vhost := range c.VhostNames() {
		for _, f := range c.fragments(vhost) {
			f.sampleVhost(stamp, p, vhost)
		}
	}
	c.meter.End(stamp)
}

func (c *Cluster) sampleVhost(stamp int64, p *pace, vhost string) {
	var v core.VhostInfo
	var all core.Counters
	home, ok := c.o.Node.VhostHome(vhost)
	group := c.groupOf(home.Group)
	p.pauseIfDue()
	if !ok || !c.groups.View(group, func(m *core.View) {
		v, _ = m.Vhost(vhost)
		all = countersOf(m, vhost)
	}) {
		return
	}
	c.meter.Note(stamp, rates.Vhost(group, vhost),
		slices.Concat(rates.TotalCounts(v.Ready, v.Unacknowledged), rates.VhostCounts(&all), rates.ChurnCounts(&all)))
	c.sampleQueuesOf(stamp, p, group, vhost)
	for _, x := range c.exchanges(p, vhost) {
		c.meter.Note(stamp, rates.Exchange(group, vhost, x.Name), rates.ExchangeCounts(&x.Counters))
	}
}

// sampleQueuesOf allocates nothing for each queue. A node with many idle ones would otherwise never
// be quiet enough to return its free memory.
func (c *Cluster) sampleQueuesOf(stamp int64, p *pace, group uint64, vhost string) {
	var part []core.QueueInfo
	var counts []rates.Count
	for at := (core.Place{}); !at.Ended(); c.beforePortion(p) {
		if !c.groups.View(group, func(m *core.View) { part = m.AppendQueues(part[:0], vhost, &at, rowsAtOnce) }) {
			return
		}
		for i := range part {
			q := &part[i]
			traffic := rates.QueueCounts(&q.Counters)
			counts = append(counts[:0], rates.TotalCounts(uint64(q.Ready), uint64(q.Unacknowledged))...)
			counts = append(counts, traffic[:]...)
			c.meter.Note(stamp, rates.Queue(group, vhost, q.Name), counts)
		}
	}
}
