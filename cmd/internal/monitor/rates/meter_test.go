package rates

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// published records samples of ten publishes per second, every five seconds from 1,000 s to 1,060
// s.
func published(m *Meter, whose ...Subject) {
	for at := uint64(0); at <= 60; at += 5 {
		now := int64(1000+at) * 1000
		m.Begin(now)
		for _, x := range whose {
			m.Note(now, x, []Count{{Name: "n", Value: 10 * at}})
		}
		m.End(now)
	}
}

func (m *Meter) stats(now time.Time, span api.Range, whose []Subject, from int, counts []Count) map[string]any {
	return Stats(now, span, counts, m.Trends(now, span, whose, from, counts))
}

func rateIn(stats map[string]any, name string) api.Rate { return stats[name+"_details"].(api.Rate) }

func TestTrendsOfSeveralGroupsAddUpAtTheTimesThatAllHave(t *testing.T) {
	sampled := func(value uint64, times ...int64) []Trend {
		x := Trend{Value: value, Rate: float64(value)}
		for _, at := range times {
			x.Samples = append(x.Samples, api.Sample{Sample: value, Timestamp: at})
		}
		return []Trend{x}
	}
	got := AddTrends(AddTrends(nil, sampled(1, 40, 30, 20, 10)), sampled(2, 50, 30, 20))[0]
	want := sampled(3, 30, 20)[0]
	if got.Value != want.Value || got.Rate != want.Rate || !slices.Equal(got.Samples, want.Samples) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestTheFirstRequestHasRatesAndSamples(t *testing.T) {
	m, q := NewMeter(), Subject{"queue", "/", "q", 0}
	published(m, q)
	span := api.Range{Age: time.Minute, Interval: 5 * time.Second}
	got, _ := m.stats(time.Unix(1062, 0), span, []Subject{q}, 0, []Count{{Name: "n", Value: 620}})["n_details"].(api.Rate)
	if got.Rate != 10 || len(got.Samples) != 13 || got.Samples[0] != (api.Sample{Sample: 600, Timestamp: 1_060_000}) ||
		*got.AverageRate != 10 || *got.Average != 300 {
		t.Errorf("got %+v", got)
	}
	if got := rateIn(m.stats(time.Unix(1062, 0), span, []Subject{q}, 0, []Count{{Name: "n", Value: 5}}), "n"); got.Rate != 0 {
		t.Errorf("a counter that began anew has the rate %v", got.Rate)
	}
	now := int64(1_065_000)
	m.Begin(now)
	m.End(now)
	if len(m.series) != 0 {
		t.Error("samples of a queue that is gone are kept")
	}
}

func TestAQueueCountsAsGrowingAfterHalfAMinuteOfGrowth(t *testing.T) {
	q := Subject{"queue", "/", "q", 0}
	for name, c := range map[string]struct {
		depths []uint64 // the queue's length at intervals of five seconds, ending now
		want   bool
	}{
		"steadily":         {[]uint64{1, 2, 3, 4, 5, 6, 7, 8}, true},
		"in a jump":        {[]uint64{1, 1, 1, 1, 1, 1, 1, 90}, false},
		"not any more":     {[]uint64{1, 2, 3, 50, 50, 50, 50, 50}, false},
		"since a moment":   {[]uint64{0, 0, 0, 0, 0, 0, 4, 8}, false},
		"since 20 seconds": {[]uint64{0, 0, 0, 1, 2, 3, 4, 8}, true},
		"down":             {[]uint64{9, 8, 7, 6, 5, 4, 3, 2}, false},
		"empty":            {make([]uint64, 8), false},
	} {
		m, now := NewMeter(), int64(1e9)
		for i, depth := range c.depths {
			at := now - 5000*int64(len(c.depths)-1-i)
			m.Begin(at)
			m.Note(at, q, []Count{{Name: "messages", Value: depth, Gauge: true}})
			m.End(at)
		}
		if got := m.Grows(now, q, c.depths[len(c.depths)-1]); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestSamplesOfManyQueuesAreFewEach(t *testing.T) {
	m := NewMeter()
	var many []Subject
	for i := range 100_000 {
		many = append(many, Subject{"queue", "/", fmt.Sprint(i), 0})
	}
	published(m, many...)
	all := 0
	for _, s := range m.series {
		all += len(s.at)
	}
	if all > samplesAll || len(m.series) != len(many) || slices.Max(m.series[many[0]].at) != 1_060_000 {
		t.Errorf("%d samples of %d queues", all, len(m.series))
	}
}

// Sampling passes may be late or skipped, and samples are dropped early if there are many queues.
// None of that may show as a dip or a spike in a steady rate.
func TestASteadyRateHasSteadySamplesHoweverThePassesFall(t *testing.T) {
	q := Subject{"queue", "/", "q", 0}
	for seed := range uint64(20) {
		m := NewMeter()
		rng := rand.New(rand.NewPCG(seed, 0))
		now := int64(1e9)
		for i := range seed % 2 * 20_000 {
			m.series[Subject{name: fmt.Sprint(i)}] = &series{seen: math.MaxInt64}
		}
		for range 60 {
			now += 4_000 + rng.Int64N(9_000)
			m.Begin(now)
			m.Note(now, q, []Count{{Name: "n", Value: uint64(now)}})
			m.End(now)
		}
		m.Begin(now + 6_000) // a pass that has not reached the queue yet
		span := api.Range{Age: 10 * time.Minute, Interval: 5 * time.Second}
		samples := rateIn(m.stats(time.UnixMilli(now+7_000), span, []Subject{q}, 0, []Count{{Name: "n"}}), "n").Samples
		if len(samples) < 15 || slices.ContainsFunc(samples, func(s api.Sample) bool { return s.Sample != uint64(s.Timestamp) }) {
			t.Fatalf("seed %d: a counter of milliseconds has the samples %v", seed, samples)
		}
	}
}
