package loadgen

import (
	"math"
	"time"
)

// Each bucket is 1% wider than the one before it; the last begins at about two hours.
const (
	bucketGrowth = 1.01
	buckets      = 2300
)

// Histogram summarises any number of latencies in constant memory, to within 1%.
type Histogram struct {
	counts  [buckets]int64
	total   int64
	longest time.Duration
}

// Add records latencies.
func (h *Histogram) Add(latencies []time.Duration) {
	for _, d := range latencies {
		micros := max(float64(d)/float64(time.Microsecond), 1)
		h.counts[min(int(math.Log(micros)/math.Log(bucketGrowth)), buckets-1)]++
		h.total++
		h.longest = max(h.longest, d)
	}
}

// Count returns the number of recorded latencies.
func (h *Histogram) Count() int64 { return h.total }

// Quantile returns the latency that the share q of all latencies do not exceed, or 0 without any.
func (h *Histogram) Quantile(q float64) time.Duration {
	rank := int64(math.Ceil(q * float64(h.total)))
	for i, n := range h.counts[:buckets-1] {
		rank -= n
		if rank <= 0 {
			return min(time.Duration(math.Pow(bucketGrowth, float64(i+1))*float64(time.Microsecond)), h.longest)
		}
	}
	return h.longest
}
