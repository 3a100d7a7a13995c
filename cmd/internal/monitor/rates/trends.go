package rates

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Trend is a counter's value with its rate per second and its samples, the newest first.
type Trend struct {
	Value   uint64
	Rate    float64
	Samples []api.Sample
}

// Trends returns the value, rate and samples of each counter, summed over the given vhosts, queues
// or exchanges. from is the index of the first counter within a sample.
func (m *Meter) Trends(now time.Time, span api.Range, whose []Subject, from int, counts []Count) []Trend {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := make([]Trend, len(counts))
	stamp := now.UnixMilli()
	base := m.base(stamp)
	for i, c := range counts {
		list[i] = Trend{c.Value, m.rate(stamp, base, whose, from+i, c), m.samples(stamp, span, whose, from+i)}
	}
	return list
}

// AddTrends adds the counters, rates and samples of another group to sum, which is nil at first.
// Only the times of which both have a sample are kept.
func AddTrends(sum, other []Trend) []Trend {
	if sum == nil {
		return other
	}
	for i := range min(len(sum), len(other)) {
		t, rest := &sum[i], other[i].Samples
		t.Value += other[i].Value
		t.Rate += other[i].Rate
		both := t.Samples[:0]
		for _, s := range t.Samples {
			if at := slices.IndexFunc(rest, func(x api.Sample) bool { return x.Timestamp <= s.Timestamp }); at >= 0 {
				if rest = rest[at:]; rest[0].Timestamp == s.Timestamp {
					both = append(both, api.Sample{Sample: s.Sample + rest[0].Sample, Timestamp: s.Timestamp})
				}
			}
		}
		t.Samples = both
	}
	return sum
}

// Stats returns counters as RabbitMQ lists them: each under its name, with its rate and samples
// as details. Missing counters are zero.
func Stats(now time.Time, span api.Range, counts []Count, trends []Trend) map[string]any {
	out := make(map[string]any, 2*len(counts))
	for i, c := range counts {
		t := trendAt(trends, i)
		if !c.Gauge {
			out[c.Name] = t.Value
		}
		out[c.Name+"_details"] = t.details(now, span)
	}
	return out
}

// trendAt returns the trend with an index, or the zero value if it is missing.
func trendAt(trends []Trend, i int) Trend {
	if i < len(trends) {
		return trends[i]
	}
	return Trend{}
}

// details returns the rate and the samples as RabbitMQ lists them.
func (t Trend) details(now time.Time, span api.Range) api.Rate {
	if span.Interval > 0 && len(t.Samples) == 0 { // no interval has ended yet, and tools read the first sample
		t.Samples = []api.Sample{{Sample: t.Value, Timestamp: now.UnixMilli()}}
	}
	rate := api.Rate{Rate: t.Rate, Samples: t.Samples}
	n := len(t.Samples)
	if n == 0 {
		return rate
	}
	total := 0.0
	for _, s := range t.Samples {
		total += float64(s.Sample)
	}
	rate.Average = new(total / float64(n))
	rate.AverageRate = new(0.0)
	if newest, oldest := t.Samples[0], t.Samples[n-1]; n > 1 {
		*rate.AverageRate = (float64(newest.Sample) - float64(oldest.Sample)) * 1000 / float64(newest.Timestamp-oldest.Timestamp)
	}
	return rate
}

// TotalDetails returns the details of the trends of TotalCounts.
func TotalDetails(now time.Time, span api.Range, trends []Trend) (all, ready, unacknowledged api.Rate) {
	return trendAt(trends, 0).details(now, span), trendAt(trends, 1).details(now, span), trendAt(trends, 2).details(now, span)
}
