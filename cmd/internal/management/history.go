package management

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/telemetry"
)

const (
	historyStep   = 5 * time.Second
	historyFine   = 720  // samples of a step each: an hour
	historyCoarse = 1440 // of a minute each: a day
	historyJoined = int(time.Minute / historyStep)
	historyFields = 20
	historyGauges = 12 // fields that are numbers of the moment; the others are rates
)

// moment is a sample of the node's totals, with its time in Unix ms. Nodes take theirs at the same moments.
type moment struct {
	at     int64
	values [historyFields]float64
}

// history keeps samples in two rings of 360 kB together.
type history struct {
	mu           sync.Mutex
	fine, coarse ring
	counted      [historyFields - historyGauges]float64 // counters at the last sample
	last         time.Time
}

type ring struct {
	all  []moment
	next int // place of the oldest, once it is full
}

func (r *ring) add(x moment, limit int) {
	if len(r.all) < limit {
		r.all = append(r.all, x)
		return
	}
	r.all[r.next] = x
	r.next = (r.next + 1) % limit
}

// after lists what is newer than a time, as api.History has it.
func (r *ring) after(from int64) [][]float64 {
	rows := [][]float64{}
	for i := range r.all {
		x := &r.all[(r.next+i)%len(r.all)]
		if x.at > from {
			rows = append(rows, append([]float64{float64(x.at)}, x.values[:]...))
		}
	}
	return rows
}

// take adds a sample of numbers of the moment and of counters. The first has no rates.
func (h *history) take(now time.Time, gauges [historyGauges]float64, counters [historyFields - historyGauges]float64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := moment{at: now.Truncate(historyStep).UnixMilli()}
	copy(x.values[:], gauges[:])
	for i, c := range counters {
		if !h.last.IsZero() {
			x.values[historyGauges+i] = rounded(max(0, c-h.counted[i]) / now.Sub(h.last).Seconds())
		}
	}
	h.counted, h.last = counters, now
	h.fine.add(x, historyFine)
	if x.at%time.Minute.Milliseconds() == 0 {
		h.coarse.add(h.minute(x.at), historyCoarse)
	}
}

// minute is the mean of the last minute's samples.
func (h *history) minute(at int64) moment {
	sum, n := moment{at: at}, 0.0
	for i := range h.fine.all {
		if x := &h.fine.all[i]; x.at > at-time.Minute.Milliseconds() {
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

// since lists samples of a step after a time.
func (h *history) since(from int64, step time.Duration) [][]float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if step > historyStep {
		return h.coarse.after(from)
	}
	return h.fine.after(from)
}

// keepHistory takes samples of the node's totals until ctx is done.
func (c *Cluster) keepHistory(ctx context.Context) {
	for {
		select {
		case <-time.After(time.Until(time.Now().Truncate(historyStep).Add(historyStep))):
			c.history.take(time.Now(), c.gauges(), c.counters())
		case <-ctx.Done():
			return
		}
	}
}

// gauges are the first fields of api.HistoryFields, counters the others.
func (c *Cluster) gauges() [historyGauges]float64 {
	t, p := c.leading(), telemetry.ReadProcess(c.cfg.Data)
	var slowest time.Duration
	for _, s := range c.groups.Statuses() {
		slowest = max(slowest, s.CommitLatency)
	}
	return [...]float64{
		float64(t.Ready), float64(t.Unacked), float64(t.Queues), float64(t.Consumers), float64(t.Connections), float64(t.Channels),
		float64(t.SessionsAttached), float64(t.SessionsDetached), float64(p.ResidentBytes), float64(p.DiskFreeBytes), float64(p.OpenFiles),
		rounded(slowest.Seconds() * 1000),
	}
}

func (c *Cluster) counters() [historyFields - historyGauges]float64 {
	m := c.messages()
	return [...]float64{
		float64(m.Published), float64(m.Confirmed), float64(m.Delivered + m.DeliveredNoAck + m.Got + m.GotNoAck), float64(m.Redelivered),
		float64(m.Acknowledged), float64(m.Returned + m.Dropped), float64(m.Rejected + m.Expired + m.MaxLength + m.DeliveryLimit),
		float64(c.logStats().Bytes),
	}
}

// History answers what the nodes have of their totals after a time (Unix ms): by the minute where that is more than an hour ago. 0 is an
// hour ago.
func (c *Cluster) History(ctx context.Context, from int64) api.History {
	step := historyStep
	if from != 0 && time.Since(time.UnixMilli(from)) > historyFine*historyStep {
		step = time.Minute
	}
	h := api.History{StepSeconds: int(step.Seconds()), Fields: api.HistoryFields, Nodes: map[string][][]float64{}}
	for id, samples := range askAll[[][]float64](ctx, c, question{Want: "history", From: from, Step: step}) {
		h.Nodes[api.NodeName(id)] = samples
	}
	return h
}
