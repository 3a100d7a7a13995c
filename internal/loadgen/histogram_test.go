package loadgen

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestQuantilesAreWithinOnePercentOfTheSortedSamples(t *testing.T) {
	var h Histogram
	if h.Quantile(0.5) != 0 {
		t.Error("an empty histogram has a median")
	}
	r := rand.New(rand.NewPCG(1, 2))
	samples := make([]time.Duration, 10_000)
	for i := range samples {
		samples[i] = time.Duration(math.Pow(10, 3+9*r.Float64()))
	}
	samples[0] = 24 * time.Hour
	h.Add(samples)
	slices.Sort(samples)
	for _, q := range []float64{0.01, 0.5, 0.9, 0.99, 0.999, 1} {
		want := samples[int(math.Ceil(q*float64(len(samples))))-1]
		if got := h.Quantile(q); got < want || float64(got) > 1.0101*float64(want) {
			t.Errorf("quantile %v is %v, want %v", q, got, want)
		}
	}
}
