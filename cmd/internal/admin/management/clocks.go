package management

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	estimateRetry = 250 * time.Millisecond // the pause between attempts while a member's clock is unknown
	estimateEvery = 30 * time.Second
)

// estimateClocks reads the clocks of members whose release does not send them, until ctx is done.
func (c *Cluster) estimateClocks(ctx context.Context) {
	estimated := map[uint64]time.Time{}
	for {
		clocks := c.groups.Node().Clocks()
		pause := time.Second
		for _, id := range c.groups.Members() {
			if clock, known := clocks[id]; known && (!clock.Estimated || time.Since(estimated[id]) < estimateEvery) {
				continue
			}
			if c.estimateClock(ctx, id) {
				estimated[id] = time.Now()
			} else {
				pause = estimateRetry
			}
		}
		if !task.Tick(ctx, pause) {
			return
		}
	}
}

// estimateClock derives a node's clock from its newest history sample, which every release dates
// by its wall clock. It reports whether there was a sample.
func (c *Cluster) estimateClock(ctx context.Context, id uint64) bool {
	samples, err := historyMethod.Call(ctx, c.groups.Peers(), id, historyRequest{})
	if err != nil || len(samples) == 0 || len(samples[len(samples)-1]) == 0 {
		return false
	}
	c.groups.Node().EstimateClock(id, estimate(time.UnixMilli(int64(samples[len(samples)-1][0])), time.Now()))
	return true
}

// estimate guesses another node's current time from the time of its newest sample. It returns own,
// this node's time, if the sample is recent by that clock, and otherwise the sample's time.
func estimate(sampled, own time.Time) time.Time {
	if age := own.Sub(sampled); age >= 0 && age <= rates.HistoryInterval+time.Second {
		return own
	}
	return sampled
}
