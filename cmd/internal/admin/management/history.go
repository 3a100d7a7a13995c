package management

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	historyStep   = 5 * time.Second
	historyFine   = 720  // samples kept at historyStep: one hour
	historyCoarse = 1440 // samples kept at one per minute: one day
)

// moment is a sample with its time in Unix ms. All nodes take their samples at the same times.
type moment struct {
	at     int64
	values []float64 // gauges, then rates per second
}

// history keeps an hour of samples, and a day of their means per minute.
type history struct {
	mu           sync.Mutex
	fine, coarse moments
	counted      []float64 // the counters' values at the time in last
	last         time.Time
}

// moments is a list of samples, oldest first.
type moments []moment

// add inserts a sample unless its time has one, and drops the oldest beyond limit.
func (t *moments) add(x moment, limit int) {
	i, found := slices.BinarySearchFunc(*t, x.at, func(m moment, at int64) int { return cmp.Compare(m.at, at) })
	if !found {
		*t = slices.Insert(*t, i, x)
		*t = slices.Delete(*t, 0, max(0, len(*t)-limit))
	}
}

// after returns the samples after a time, as rows of api.History.
func (t moments) after(from int64) [][]float64 {
	rows := [][]float64{}
	for _, x := range t {
		if x.at > from {
			rows = append(rows, append([]float64{float64(x.at)}, x.values...))
		}
	}
	return rows
}

// take adds a sample of gauges and of the rates of counters. The rates of the first sample are 0.
func (h *history) take(now time.Time, gauges, counters []float64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := moment{at: now.Truncate(historyStep).UnixMilli(), values: slices.Concat(gauges, make([]float64, len(counters)))}
	for i, before := range h.counted {
		x.values[len(gauges)+i] = rounded(max(0, counters[i]-before) / now.Sub(h.last).Seconds())
	}
	h.counted = counters
	h.last = now
	h.fine.add(x, historyFine)
	if x.at%time.Minute.Milliseconds() == 0 {
		h.coarse.add(h.minute(x), historyCoarse)
	}
}

// minute returns the mean of the minute that ends with a sample.
func (h *history) minute(last moment) moment {
	sum := moment{at: last.at, values: slices.Clone(last.values)}
	n := 1.0
	for _, x := range h.fine {
		if x.at > last.at-time.Minute.Milliseconds() && x.at < last.at {
			n++
			for k, value := range x.values {
				sum.values[k] += value
			}
		}
	}
	for k := range sum.values {
		sum.values[k] = rounded(sum.values[k] / n)
	}
	return sum
}

func rounded(x float64) float64 { return math.Round(x*10) / 10 }

// since returns the samples after from, in Unix ms, at the resolution step.
func (h *history) since(from int64, step time.Duration) [][]float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if step > historyStep {
		return h.coarse.after(from)
	}
	return h.fine.after(from)
}

// keepHistory samples the totals of the node and of the cluster until ctx is done.
func (c *Cluster) keepHistory(ctx context.Context) {
	for task.Sleep(ctx, time.Until(time.Now().Truncate(historyStep).Add(historyStep))) {
		now := time.Now()
		c.history.take(now, c.gauges(), c.counters())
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
		rounded(slowest.Seconds() * 1000),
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
	step := historyStep
	if from != 0 && time.Since(time.UnixMilli(from)) > historyFine*historyStep {
		step = time.Minute
	}
	h := api.History{StepSeconds: int(step.Seconds()), Fields: api.HistoryFields, Nodes: map[string][][]float64{}}
	h.TotalFields, h.Totals = api.HistoryTotalFields, c.clusterHistory.since(from, step)
	for id, samples := range askAll(ctx, c.Contacts, historyMethod, historyRequest{From: from, Step: step}) {
		h.Nodes[api.NodeName(id)] = samples
	}
	return h
}
