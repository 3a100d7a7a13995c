package management

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// published records samples of ten publishes per second, every five seconds from 1,000 s to 1,060
// s.
func published(m *meter, whose ...subject) {
	for at := uint64(0); at <= 60; at += 5 {
		now := int64(1000+at) * 1000
		m.begin(now)
		for _, x := range whose {
			m.note(now, x, []count{{name: "n", value: 10 * at}})
		}
		m.end(now)
	}
}

func (m *meter) stats(now time.Time, span api.Range, whose []subject, from int, counts []count) map[string]any {
	return statsOf(now, span, counts, m.trends(now, span, whose, from, counts))
}

func TestTrendsOfSeveralGroupsAddUpAtTheTimesThatAllHave(t *testing.T) {
	sampled := func(value uint64, times ...int64) []trend {
		x := trend{Value: value, Rate: float64(value)}
		for _, at := range times {
			x.Samples = append(x.Samples, api.Sample{Sample: value, Timestamp: at})
		}
		return []trend{x}
	}
	got := addTrends(addTrends(nil, sampled(1, 40, 30, 20, 10)), sampled(2, 50, 30, 20))[0]
	want := sampled(3, 30, 20)[0]
	if got.Value != want.Value || got.Rate != want.Rate || !slices.Equal(got.Samples, want.Samples) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestTheFirstRequestHasRatesAndSamples(t *testing.T) {
	m, q := &meter{series: map[subject]*series{}}, subject{"queue", "/", "q", 0}
	published(m, q)
	span := api.Range{Age: time.Minute, Step: 5 * time.Second}
	got, _ := m.stats(time.Unix(1062, 0), span, []subject{q}, 0, []count{{name: "n", value: 620}})["n_details"].(api.Rate)
	if got.Rate != 10 || len(got.Samples) != 13 || got.Samples[0] != (api.Sample{Sample: 600, Timestamp: 1_060_000}) ||
		*got.AverageRate != 10 || *got.Average != 300 {
		t.Errorf("got %+v", got)
	}
	if got := rateOf(m.stats(time.Unix(1062, 0), span, []subject{q}, 0, []count{{name: "n", value: 5}}), "n"); got.Rate != 0 {
		t.Errorf("a counter that began anew has the rate %v", got.Rate)
	}
	now := int64(1_065_000)
	m.begin(now)
	m.end(now)
	if len(m.series) != 0 {
		t.Error("samples of a queue that is gone are kept")
	}
}

func TestAQueueGrowsThatHasRisenForHalfAMinute(t *testing.T) {
	q := subject{"queue", "/", "q", 0}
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
		m, now := &meter{series: map[subject]*series{}}, int64(1e9)
		for i, depth := range c.depths {
			at := now - 5000*int64(len(c.depths)-1-i)
			m.begin(at)
			m.note(at, q, []count{{name: "messages", value: depth, gauge: true}})
			m.end(at)
		}
		if got := m.grows(now, q, c.depths[len(c.depths)-1]); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestAStreamIsInNoTroubleForWhatItKeeps(t *testing.T) {
	for _, only := range []string{api.OnlyUnconsumed, api.OnlyGrowing} {
		q := numbered{QueueInfo: core.QueueInfo{Vhost: "/", Name: "q", Ready: 90}, rates: &meter{series: map[subject]*series{}}, now: 1e9}
		for i := range 8 {
			q.rates.note(q.now-int64(5000*(8-i)), subject{"queue", "/", "q", 0}, []count{
				{name: "messages", value: uint64(10 * i), gauge: true},
			})
		}
		if !queueFilters[only](&q) {
			t.Errorf("%s: a queue is not", only)
		}
		if q.Stream = (&core.StreamInfo{}); queueFilters[only](&q) {
			t.Errorf("%s: a stream is", only)
		}
	}
}

func TestTheBestOfManyAreKept(t *testing.T) {
	for _, limit := range []int{0, 1, 7, 100, 5000, math.MaxInt} {
		b := best[int]{limit: limit, compare: func(a, b int) int { return b - a }}
		for i := range 3000 {
			b.add(i * 7919 % 3000)
			if len(b.items) > max(2*limit, limit+65) && limit < 3000 {
				t.Fatalf("%d are kept for the best %d", len(b.items), limit)
			}
		}
		if got := b.sorted(); len(got) != min(limit, 3000) || len(got) > 0 && (got[0] != 2999 || got[len(got)-1] != 3000-len(got)) {
			t.Errorf("the best %d are %d", limit, len(got))
		}
	}
}

func TestSamplesOfManyQueuesAreFewEach(t *testing.T) {
	m := &meter{series: map[subject]*series{}}
	var many []subject
	for i := range 100_000 {
		many = append(many, subject{"queue", "/", fmt.Sprint(i), 0})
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
	q := subject{"queue", "/", "q", 0}
	for seed := range uint64(20) {
		m := &meter{series: map[subject]*series{}}
		rng := rand.New(rand.NewPCG(seed, 0))
		now := int64(1e9)
		for i := range seed % 2 * 20_000 {
			m.series[subject{name: fmt.Sprint(i)}] = &series{seen: math.MaxInt64}
		}
		for range 60 {
			now += 4_000 + rng.Int64N(9_000)
			m.begin(now)
			m.note(now, q, []count{{name: "n", value: uint64(now)}})
			m.end(now)
		}
		m.begin(now + 6_000) // a pass that has not reached the queue yet
		span := api.Range{Age: 10 * time.Minute, Step: 5 * time.Second}
		samples := rateOf(m.stats(time.UnixMilli(now+7_000), span, []subject{q}, 0, []count{{name: "n"}}), "n").Samples
		if len(samples) < 15 || slices.ContainsFunc(samples, func(s api.Sample) bool { return s.Sample != uint64(s.Timestamp) }) {
			t.Fatalf("seed %d: a counter of milliseconds has the samples %v", seed, samples)
		}
	}
}
