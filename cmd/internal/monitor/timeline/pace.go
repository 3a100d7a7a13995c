package timeline

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// workSlice is how long a replay on a node runs before it rests. A client waits for its core for
	// up to three times as long.
	workSlice     = 500 * time.Microsecond
	checkInterval = 100 * time.Millisecond
	ticksPerStep  = 128
	// headStart is the work that a search may do before its first rest, on a node with several cores.
	headStart = 2 * time.Second
	// largeReplay is the number of incidents and rows from which a replay's memory is worth a garbage
	// collection.
	largeReplay = 1 << 20
)

// pacer limits a replay's share of a core, and ends the replay when it must stop.
type pacer struct {
	ctx     context.Context
	rests   bool
	check   func() error  // returns why the replay must stop; may be nil
	percent *atomic.Int64 // the progress

	credit           time.Duration // the rest so far, less the work
	resumed, checked time.Time
	ticks            int
	err              error
}

// tick counts a very small piece of work.
func (p *pacer) tick() {
	p.ticks++
	if p.ticks%ticksPerStep == 0 {
		_ = p.step() // the next step returns the error again
	}
}

// step rests for as long as the work has taken. It returns an error if the replay must stop.
func (p *pacer) step() error {
	if worked := time.Since(p.resumed); p.rests && worked >= workSlice {
		p.rest(worked)
	}
	if p.err == nil && p.ctx.Err() != nil {
		p.err = context.Cause(p.ctx)
	}
	if p.err == nil && p.check != nil && p.resumed.Sub(p.checked) >= checkInterval {
		p.checked = p.resumed
		p.err = p.check()
	}
	return p.err
}

// rest counts a sleep with its real length, because timers are coarser than a workSlice.
func (p *pacer) rest(worked time.Duration) {
	p.resumed = p.resumed.Add(worked)
	p.credit = max(p.credit-worked, -checkInterval)
	if p.credit < 0 {
		task.Sleep(p.ctx, -p.credit)
		p.credit = min(p.credit+time.Since(p.resumed), 2*workSlice)
		p.resumed = time.Now()
	}
}

// release frees the state of a large replay, so that the next replay reuses its memory.
func (p *pacer) release() {
	if p.ticks >= largeReplay {
		runtime.GC()
	}
}
