package pull

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

// The interval for polling another fragment for available messages doubles from firstPoll up to
// consumedPoll while a pulling fragment has consumers, and otherwise up to unconsumedPoll.
const (
	firstPoll      = 2 * time.Millisecond
	consumedPoll   = 100 * time.Millisecond // for each fragmentsPerPoll fragments of the vhost
	unconsumedPoll = time.Second

	fragmentsPerPoll = 16
	// pollPerStock, times the number of queues that a poll returns, is the minimum pause before the
	// next poll.
	pollPerStock = 20 * time.Microsecond
)

// origin polls one fragment for messages that can be pulled, on behalf of all fragments that this
// node leads. Each has its own goroutine, so that an unresponsive fragment delays no other.
type origin struct {
	*vhost
	group  uint64
	woken  task.Signal
	latest atomic.Pointer[snapshot] // nil while the fragment does not answer
}

// snapshot lists the messages that could be pulled from a fragment at some time after askedAt. It
// never changes.
type snapshot struct {
	source
	askedAt time.Time
}

func (o *origin) watch(ctx context.Context) {
	for pause := firstPoll; ; {
		x := o.ask(ctx)
		o.latest.Store(x)
		if x != nil && (len(x.Stocks) > 0 || slices.Max(x.InTransit) > 0) {
			for _, d := range o.destinations {
				d.woken.Wake()
			}
			if rest := time.Duration(len(x.Stocks)) * pollPerStock; rest >= firstPoll {
				task.Sleep(ctx, min(rest, unconsumedPoll/2))
			}
		}
		began := time.Now()
		if !o.woken.Sleep(ctx, pause) {
			return
		}
		if time.Since(began) < pause { // an early wake-up suggests that more pulls will follow
			pause = firstPoll
		} else {
			pause = min(2*pause, o.longestPause())
		}
	}
}

func (o *origin) longestPause() time.Duration {
	if !slices.ContainsFunc(o.destinations, func(d *destination) bool { return d.group != o.group && d.consumed.Load() }) {
		return unconsumedPoll
	}
	return consumedPoll * time.Duration((o.Fragments.Len()+fragmentsPerPoll-1)/fragmentsPerPoll)
}

// ask queries which messages can be pulled from the fragment. It returns nil if that fails.
func (o *origin) ask(ctx context.Context) *snapshot {
	if !o.available(o.group) {
		return nil
	}
	x := &snapshot{source: source{group: o.group}, askedAt: time.Now()}
	for from := 0; from == 0 || x.More; from += stocksPerPage {
		page, err := supplyQuery.Ask(ctx, o.groups, o.group, supplyRequest{Vhost: o.VhostKey, From: from})
		if err != nil || page.Vhost == 0 {
			return nil
		}
		page.Stocks = append(x.Stocks, page.Stocks...)
		x.Supply = page
	}
	x.now = o.groups.Now(o.group).UnixMilli()
	return x
}
