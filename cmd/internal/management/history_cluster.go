package management

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// wholeCluster is the name in a "history" question that asks for the cluster's totals.
const wholeCluster = "cluster"

// clusterHistory is the history of the whole cluster's totals. A sum of the nodes' own histories
// would lose a node's share with the node. Every node applies every entry, so each computes these
// totals from its own replicas, and imports from the others the samples that it missed.
//
// Only keepHistory's goroutine uses the fields below history.
type clusterHistory struct {
	history
	byVhost map[string]clusterCounters // by vhost id, at the last reading
	sum     clusterCounters            // of all increases; deleting a vhost does not lower it
	gap     bool                       // the last step has no sample
}

// clusterCounters are the counters of api.HistoryTotalFields.
type clusterCounters [4]float64

// sampleCluster takes a sample, unless the node's replicas may be behind.
func (c *Cluster) sampleCluster(ctx context.Context, now time.Time) {
	h := &c.clusterHistory
	if c.o.Ready() != nil {
		return
	}
	gauges, ok := c.readCluster()
	if !ok {
		return
	}
	counters, hadGap := h.sum, h.gap
	// After a gap the counters include the catch-up, so this reading is only the base of the next rate.
	if h.gap = now.Sub(h.last) > historyStep*3/2; h.gap {
		h.counted, h.last = counters[:], now
	} else {
		h.take(now, gauges, counters[:])
	}
	if h.gap || hadGap {
		for _, step := range []time.Duration{historyStep, time.Minute} {
			for _, rows := range askAll[[][]float64](ctx, c, question{Want: "history", Name: wholeCluster, Step: step}) {
				h.merge(rows, step)
			}
		}
	}
}

// readCluster returns the gauges of api.HistoryTotalFields and updates the counters. It reports
// false if a group cannot be read.
func (c *Cluster) readCluster() (gauges []float64, ok bool) {
	gauges, byVhost := make([]float64, 2), map[string]clusterCounters{}
	for _, group := range c.groups.Data() {
		if !c.groups.TryView(group, func(m *core.Machine) {
			for _, v := range m.Vhosts() {
				gauges[0], gauges[1] = gauges[0]+float64(v.Ready), gauges[1]+float64(v.Unacknowledged)
				list, _ := m.Counters(v.Name)
				byVhost[v.ID] = sumCounters(list)
			}
		}) {
			return nil, false
		}
	}
	h := &c.clusterHistory
	for id, counters := range byVhost {
		for i, value := range counters {
			h.sum[i] += max(0, value-h.byVhost[id][i])
		}
	}
	h.byVhost = byVhost
	return gauges, true
}

func sumCounters(byNode []core.Counters) clusterCounters {
	var x core.Counters
	for i := range byNode {
		x.Add(&byNode[i])
	}
	return clusterCounters{
		float64(x.Published), float64(x.Delivered + x.DeliveredNoAck + x.Got + x.GotNoAck), float64(x.Redelivered), float64(x.Returned + x.Dropped),
	}
}

// merge adds another node's samples for the times that have none. It ignores rows of another width:
// version 0.2.0 answers the question with its own node's history.
func (h *clusterHistory) merge(rows [][]float64, step time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	into, limit := &h.fine, historyFine
	if step > historyStep {
		into, limit = &h.coarse, historyCoarse
	}
	for _, row := range rows {
		if len(row) == 1+len(api.HistoryTotalFields) {
			into.add(moment{at: int64(row[0]), values: row[1:]}, limit)
		}
	}
}

// ownHistory answers a "history" question.
func (c *Cluster) ownHistory(q question) [][]float64 {
	if q.Name == wholeCluster {
		return c.clusterHistory.since(q.From, q.Step)
	}
	return c.history.since(q.From, q.Step)
}
