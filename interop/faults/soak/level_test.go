package soak

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// samplesMin is the length of the shortest series that can be evaluated.
const samplesMin = 4

// trend summarizes a series of samples, of which the first quarter is the warm-up.
type trend struct {
	early float64 // the median of the first third after the warm-up
	late  float64 // the minimum of the last third
}

// trendOf needs samplesMin samples. A leak raises even the minimum of the late samples, while a
// spike or a sawtooth returns to its former values.
func trendOf(series []float64) trend {
	warm := series[len(series)/4:]
	third := len(warm) / 3
	first := slices.Sorted(slices.Values(warm[:third]))
	return trend{early: first[third/2], late: slices.Min(warm[len(warm)-third:])}
}

// isLevel reports whether the series has grown by no more than the allowance.
func (t trend) isLevel(allowance float64) bool { return t.late-t.early <= allowance }

func TestOnlyLastingGrowthAfterTheWarmUpIsALeak(t *testing.T) {
	const allowance = 10
	when := func(condition bool, value int) int {
		if condition {
			return value
		}
		return 0
	}
	for _, c := range []struct {
		name  string
		level bool
		value func(round int) int
	}{
		{"constant", true, func(int) int { return 0 }},
		{"a cache that fills during the warm-up", true, func(i int) int { return 100 * min(i, 4) }},
		{"a sawtooth", true, func(i int) int { return 100 * (i % 3) }},
		{"a spike at the end", true, func(i int) int { return when(i >= 14, 500) }},
		{"a dip after the warm-up", true, func(i int) int { return when(i == 5, -90) }},
		{"a decline", true, func(i int) int { return -5 * i }},
		{"a rise within the allowance", true, func(i int) int { return when(i >= 10, 6) }},
		{"a steady leak", false, func(i int) int { return 3 * i }},
		{"a leak at one fault", false, func(i int) int { return when(i >= 10, 15) }},
		{"a leak below a sawtooth", false, func(i int) int { return 100*(i%3) + 30*i }},
		{"a leak after an early spike", false, func(i int) int { return 3*i + when(i == 5, 500) }},
		{"a leak after a costly start", false, func(i int) int { return 3*i + when(i < 4, 500) }},
	} {
		for seed := range uint64(100) {
			noise := rand.New(rand.NewPCG(seed, 0))
			series := make([]float64, 16)
			for i := range series {
				series[i] = float64(100 + c.value(i) + noise.IntN(5))
			}
			if got := trendOf(series); got.isLevel(allowance) != c.level {
				t.Fatalf("%s: %v has the trend %+v; want level to be %v", c.name, series, got, c.level)
			}
		}
	}
}

func TestALeakIsFoundInASeriesOfAnyLength(t *testing.T) {
	for length := samplesMin; length < 100; length++ {
		leaking := make([]float64, length)
		for i := range leaking {
			leaking[i] = float64(i)
		}
		if trendOf(leaking).isLevel(float64(length) / 3) {
			t.Errorf("%d rising samples are level", length)
		}
		if !trendOf(make([]float64, length)).isLevel(0) {
			t.Errorf("%d equal samples are not level", length)
		}
	}
}
