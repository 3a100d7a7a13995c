package rates

import (
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// ClusterHistory is the history of the whole cluster's totals. A sum of the nodes' own histories
// would lose a node's share with the node. So each node computes these totals from one
// replica of every group, and imports from the others the samples that it missed.
//
// Only Sample uses the fields below History.
type ClusterHistory struct {
	History
	byVhost map[string]ClusterCounters // by vhost id, at the last reading
	sources map[uint64]CounterSource   // the process that supplied each group's last reading
	sum     ClusterCounters            // the sum of all increases; deleting a vhost does not lower it
	gap     bool                       // the last interval has no sample
}

// ClusterCounters are the counters of api.HistoryTotalFields.
type ClusterCounters [4]float64

// SumCounters returns the counters of a vhost that the history keeps.
func SumCounters(x core.Counters) ClusterCounters {
	return ClusterCounters{
		float64(x.Published), float64(x.Delivered + x.DeliveredNoAck + x.Got + x.GotNoAck),
		float64(x.Redelivered), float64(x.Returned + x.Dropped),
	}
}

// GroupReading is one replica's part of the cluster's totals.
type GroupReading struct {
	Source                CounterSource
	Ready, Unacknowledged uint64
	ByVhost               map[string]ClusterCounters // by id and fragment
}

// CounterSource identifies a node's process.
type CounterSource struct {
	Node    uint64
	Started int64
}

// Sample adds a sample from one reading of each data group. It reports whether samples were missed
// just before, which the caller should then Merge from other nodes.
func (h *ClusterHistory) Sample(now time.Time, readings map[uint64]GroupReading) (missed bool) {
	gauges := h.add(readings)
	counters, hadGap := h.sum, h.gap
	h.gap = now.Sub(h.last) > HistoryInterval*3/2
	if h.gap {
		// After missed samples, the counters include the entries that the replica applied to catch up, so
		// this reading is only the base of the next rate.
		h.counted = counters[:]
		h.last = now
	} else {
		h.Take(now, gauges, counters[:])
	}
	return h.gap || hadGap
}

// add counts the increases since the last reading, and returns the gauges. Each replica counts from
// its own start, so the first reading of another replica is only the base of the next.
func (h *ClusterHistory) add(readings map[uint64]GroupReading) (gauges []float64) {
	gauges = make([]float64, 2)
	byVhost := map[string]ClusterCounters{}
	sources := map[uint64]CounterSource{}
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

// Merge adds another node's samples for the times that have none. It ignores rows of another width.
func (h *ClusterHistory) Merge(rows [][]float64, interval time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	into, limit := &h.fine, historyFine
	if interval > HistoryInterval {
		into, limit = &h.coarse, historyCoarse
	}
	for _, row := range rows {
		if len(row) == 1+len(api.HistoryTotalFields) {
			into.add(moment{at: int64(row[0]), values: row[1:]}, limit)
		}
	}
}
