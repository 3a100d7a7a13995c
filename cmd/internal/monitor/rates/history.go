package rates

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// HistoryInterval is the time between the samples of a History.
	HistoryInterval = 5 * time.Second
	historyFine     = 720  // samples kept at HistoryInterval: one hour
	historyCoarse   = 1440 // samples kept at one per minute: one day
)

// moment is a sample with its time in Unix ms. All nodes take their samples at the same times.
type moment struct {
	at     int64
	values []float64 // gauges, then rates per second
}

// History keeps an hour of samples, and a day of their means per minute.
type History struct {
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

// Take adds a sample of gauges and of the rates of counters. The rates of the first sample are 0.
func (h *History) Take(now time.Time, gauges, counters []float64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := moment{at: now.Truncate(HistoryInterval).UnixMilli(), values: slices.Concat(gauges, make([]float64, len(counters)))}
	for i, before := range h.counted {
		x.values[len(gauges)+i] = Rounded(max(0, counters[i]-before) / now.Sub(h.last).Seconds())
	}
	h.counted = counters
	h.last = now
	h.fine.add(x, historyFine)
	if x.at%time.Minute.Milliseconds() == 0 {
		h.coarse.add(h.minute(x), historyCoarse)
	}
}

// minute returns the mean of the minute that ends with a sample.
func (h *History) minute(last moment) moment {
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
		sum.values[k] = Rounded(sum.values[k] / n)
	}
	return sum
}

// Rounded rounds a value to the precision of samples, one decimal place.
func Rounded(x float64) float64 { return math.Round(x*10) / 10 }

// IntervalSince returns the finest interval at which samples are kept since a time in Unix ms. 0 means
// an hour ago.
func IntervalSince(from int64) time.Duration {
	if from != 0 && time.Since(time.UnixMilli(from)) > historyFine*HistoryInterval {
		return time.Minute
	}
	return HistoryInterval
}

// Since returns the samples after from, in Unix ms, at an interval.
func (h *History) Since(from int64, interval time.Duration) [][]float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if interval > HistoryInterval {
		return h.coarse.after(from)
	}
	return h.fine.after(from)
}
