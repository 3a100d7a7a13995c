package management

import (
	"context"
	"strconv"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// wholeCluster is the name with which a node requests another's samples of the cluster's totals,
// instead of that node's own statistics.
const wholeCluster = "cluster"

// clusterHistory is the history of the whole cluster's totals. A sum of the nodes' own histories
// would lose a node's share with the node. So each node computes these totals from one
// replica of every group, and imports from the others the samples that it missed.
//
// Only keepHistory's goroutine uses the fields below history.
type clusterHistory struct {
	history
	byVhost map[string]clusterCounters // by vhost id, at the last reading
	sources map[uint64]counterSource   // the process that supplied each group's last reading
	sum     clusterCounters            // the sum of all increases; deleting a vhost does not lower it
	gap     bool                       // the last step has no sample
}

// clusterCounters are the counters of api.HistoryTotalFields.
type clusterCounters [4]float64

// sampleCluster takes a sample, unless the node's replicas may be behind.
func (c *Cluster) sampleCluster(ctx context.Context, now time.Time) {
	h := &c.clusterHistory
	if c.o.Node.Ready() != nil {
		return
	}
	gauges, ok := c.readCluster(ctx)
	if !ok {
		return
	}
	counters, hadGap := h.sum, h.gap
	// After missed samples, the counters include the entries that the replica applied to catch up, so
	// this reading is only the base of the next rate.
	if h.gap = now.Sub(h.last) > historyStep*3/2; h.gap {
		h.counted = counters[:]
		h.last = now
	} else {
		h.take(now, gauges, counters[:])
	}
	if h.gap || hadGap {
		for _, step := range []time.Duration{historyStep, time.Minute} {
			for _, rows := range askAll(ctx, c.Contacts, historyMethod, historyRequest{Name: wholeCluster, Step: step}) {
				h.merge(rows, step)
			}
		}
	}
}

// readCluster returns the gauges of api.HistoryTotalFields and updates the counters. It reports
// false if a group cannot be read.
func (c *Cluster) readCluster(ctx context.Context) (gauges []float64, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, historyStep/2)
	defer cancel()
	answers, failed := groupHistory.AskEach(ctx, c.groups, c.groups.Data(), struct{}{})
	if len(failed) > 0 {
		return nil, false
	}
	return c.clusterHistory.add(answers), true
}

// add counts the increases since the last reading, and returns the gauges. Each replica counts from
// its own start, so the first reading of another replica is only the base of the next.
func (h *clusterHistory) add(readings map[uint64]groupReading) (gauges []float64) {
	gauges = make([]float64, 2)
	byVhost := map[string]clusterCounters{}
	sources := map[uint64]counterSource{}
	for group, x := range readings {
		gauges[0], gauges[1] = gauges[0]+float64(x.Ready), gauges[1]+float64(x.Unacknowledged)
		sources[group] = x.Source
		for id, counters := range x.ByVhost {
			byVhost[id] = counters
			for i, value := range counters {
				if h.sources[group] == x.Source {
					h.sum[i] += max(0, value-h.byVhost[id][i])
				}
			}
		}
	}
	h.byVhost = byVhost
	h.sources = sources
	return gauges
}

var groupHistory = groups.NewServedQuery[struct{}, groupReading]("group-history")

type groupReading struct {
	Source                counterSource
	Ready, Unacknowledged uint64
	ByVhost               map[string]clusterCounters // by id and fragment
}

// counterSource identifies a node's process.
type counterSource struct {
	Node    uint64
	Started int64
}

func (c *Cluster) readGroupHistory(r *groups.Replica, _ struct{}) (groupReading, error) {
	x := groupReading{Source: counterSource{c.cfg.NodeID, c.started.UnixNano()}, ByVhost: map[string]clusterCounters{}}
	if !c.groups.TryView(r.ID, func(m *core.Machine) {
		for _, v := range m.Vhosts() {
			x.Ready += v.Ready
			x.Unacknowledged += v.Unacknowledged
			if v.Fragment > 0 {
				v.ID += "/" + strconv.Itoa(v.Fragment)
			}
			x.ByVhost[v.ID] = sumCounters(countersOf(m, v.Name))
		}
	}) {
		return x, errStalled
	}
	return x, nil
}

func sumCounters(x core.Counters) clusterCounters {
	return clusterCounters{
		float64(x.Published), float64(x.Delivered + x.DeliveredNoAck + x.Got + x.GotNoAck),
		float64(x.Redelivered), float64(x.Returned + x.Dropped),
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

// ownHistory returns the samples that this node has stored of its own statistics or, if requested,
// of the cluster's totals.
func (c *Cluster) ownHistory(q historyRequest) [][]float64 {
	if q.Name == wholeCluster {
		return c.clusterHistory.since(q.From, q.Step)
	}
	return c.history.since(q.From, q.Step)
}
