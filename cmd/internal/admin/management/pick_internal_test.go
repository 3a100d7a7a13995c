package management

import (
	"math"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/core"
)

func TestAStreamCountsNeitherAsUnconsumedNorAsGrowing(t *testing.T) {
	for _, only := range []string{api.OnlyUnconsumed, api.OnlyGrowing} {
		q := numbered{QueueInfo: core.QueueInfo{Vhost: "/", Name: "q", Ready: 90}, meter: rates.NewMeter(), now: 1e9}
		for i := range 8 {
			q.meter.Note(q.now-int64(5000*(8-i)), rates.Queue(0, "/", "q"), []rates.Count{
				{Name: "messages", Value: uint64(10 * i), Gauge: true},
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
		if got := b.sorted(); len(got) != min(limit, 3000) || (len(got) > 0 && (got[0] != 2999 || got[len(got)-1] != 3000-len(got))) {
			t.Errorf("the best %d are %d", limit, len(got))
		}
	}
}
