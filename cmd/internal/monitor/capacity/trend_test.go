package capacity

import (
	"math"
	"testing"
	"time"
)

func TestOnlySteadyGrowthIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		bytes func(second int64) int64
		want  float64
	}{
		"constant":            {func(int64) int64 { return 1e6 }, 0},
		"growing":             {func(s int64) int64 { return 1000 * s }, 1000},
		"growing of late":     {func(s int64) int64 { return 1000 * max(s-7000, 0) }, 1000},
		"growing by files":    {func(s int64) int64 { return s / 600 * 6000 }, 10},
		"growing and garbage": {func(s int64) int64 { return 1000*s + s%30*1e6 }, 1000},
		"only garbage":        {func(s int64) int64 { return s % 50 * 1e6 }, 0},
		"one jump":            {func(s int64) int64 { return s / 7100 * 1e9 }, 0},
		"purged just now":     {func(s int64) int64 { return 1000 * (s % 7190) }, 0},
	} {
		var samples trend
		for second := int64(0); second <= 7200; second += 10 {
			samples.add(sample{time.Unix(second, 0), c.bytes(second)})
			if _, known := samples.growth(); known != (second >= 180) {
				t.Fatalf("%s: after %d s the growth is known: %v", name, second, known)
			}
		}
		if got, _ := samples.growth(); math.Abs(got-c.want) > c.want/20 || len(samples) > 361 {
			t.Errorf("%s: %v bytes a second from %d samples, want %v", name, got, len(samples), c.want)
		}
	}
}
