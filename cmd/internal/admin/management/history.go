package management

import (
	"context"
	"strconv"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

// keepHistory samples the totals of the node and of the cluster until ctx is done.
func (c *Cluster) keepHistory(ctx context.Context) {
	for task.Sleep(ctx, time.Until(time.Now().Truncate(rates.HistoryInterval).Add(rates.HistoryInterval))) {
		now := time.Now()
		c.history.Take(now, c.gauges(), c.counters())
		c.sampleCluster(ctx, now)
	}
}

// gauges returns the values of the gauges in api.HistoryFields, which precede the counters.
func (c *Cluster) gauges() []float64 {
	t := c.leading()
	p := c.o.Process()
	var slowest time.Duration
	for _, s := range c.groups.Statuses() {
		slowest = max(slowest, s.CommitLatency)
	}
	return []float64{
		float64(t.Ready), float64(t.Unacked), float64(t.Queues), float64(t.Consumers), float64(t.Connections), float64(t.Channels),
		float64(t.SessionsAttached), float64(t.SessionsDetached), float64(p.ResidentBytes), float64(p.DiskFreeBytes), float64(p.OpenFiles),
		rates.Rounded(slowest.Seconds() * 1000),
	}
}

func (c *Cluster) counters() []float64 {
	m := c.messages()
	return []float64{
		float64(m.Published), float64(m.Confirmed), float64(m.Delivered + m.DeliveredNoAck + m.Got + m.GotNoAck), float64(m.Redelivered),
		float64(m.Acknowledged), float64(m.Returned + m.Dropped), float64(m.Rejected + m.Expired + m.MaxLength + m.DeliveryLimit),
		float64(c.logStats().Bytes),
	}
}

// History returns the samples after a time in Unix ms: one per minute if that is more than an hour
// ago. 0 means an hour ago.
func (c *Cluster) History(ctx context.Context, from int64) api.History {
	interval := rates.IntervalSince(from)
	h := api.History{StepSeconds: int(interval.Seconds()), Fields: api.HistoryFields, Nodes: map[string][][]float64{}}
	h.TotalFields, h.Totals = api.HistoryTotalFields, c.clusterHistory.Since(from, interval)
	for id, samples := range groups.CallRunning(ctx, c.groups, historyMethod, historyRequest{From: from, Interval: interval}) {
		h.Nodes[api.NodeName(id)] = samples
	}
	return h
}

// wholeCluster is the name with which a node requests another's samples of the cluster's totals,
// instead of that node's own statistics.
const wholeCluster = "cluster"

// sampleCluster takes a sample, unless the node's replicas may be behind or a group cannot be read.
func (c *Cluster) sampleCluster(ctx context.Context, now time.Time) {
	if c.o.Node.Ready() != nil {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, rates.HistoryInterval/2)
	defer cancel()
	readings, failed := groupHistory.AskEach(bounded, c.groups, c.groups.Data(), struct{}{})
	if len(failed) > 0 || !c.clusterHistory.Sample(now, readings) {
		return
	}
	for _, interval := range []time.Duration{rates.HistoryInterval, time.Minute} {
		for _, rows := range groups.CallRunning(ctx, c.groups, historyMethod, historyRequest{Name: wholeCluster, Interval: interval}) {
			c.clusterHistory.Merge(rows, interval)
		}
	}
}

var groupHistory = groups.NewServedQuery[struct{}, rates.GroupReading]("group-history")

func (c *Cluster) readGroupHistory(r *groups.Replica, _ struct{}) (rates.GroupReading, error) {
	source := rates.CounterSource{Node: c.groups.Self(), Started: c.started.UnixNano()}
	x := rates.GroupReading{Source: source, ByVhost: map[string]rates.ClusterCounters{}}
	if !c.groups.TryView(r.ID, func(m *core.View) {
		for _, v := range m.Vhosts() {
			x.Ready += v.Ready
			x.Unacknowledged += v.Unacknowledged
			if v.Fragment > 0 {
				v.ID += "/" + strconv.Itoa(v.Fragment)
			}
			x.ByVhost[v.ID] = rates.SumCounters(countersOf(m, v.Name))
		}
	}) {
		return x, errStalled
	}
	return x, nil
}

// ownHistory returns the samples that this node has stored of its own statistics or, if requested,
// of the cluster's totals.
func (c *Cluster) ownHistory(q historyRequest) [][]float64 {
	if q.Name == wholeCluster {
		return c.clusterHistory.Since(q.From, q.Interval)
	}
	return c.history.Since(q.From, q.Interval)
}
