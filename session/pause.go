package session

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
)

// endingEvery is how often a paused session checks whether its client has gone.
const endingEvery = 50 * time.Millisecond

// pause blocks a session's further commands while the state machine has deferred earlier ones. The
// submitter's limit on commands in flight cannot do that, because it counts a deferred command as
// applied.
type pause struct {
	over atomic.Pointer[chan struct{}] // closed when the pause ends; nil if there is none
}

// set blocks or unblocks the session's further commands.
func (p *pause) set(on bool) {
	if on {
		over := make(chan struct{})
		p.over.CompareAndSwap(nil, &over)
	} else if over := p.over.Swap(nil); over != nil {
		close(*over)
	}
}

// await returns once the session may submit commands again, or its connection is closing.
func (p *pause) await(e Endpoint) {
	for over := p.over.Load(); over != nil && !e.Ending(); over = p.over.Load() {
		select {
		case <-*over:
		case <-time.After(endingEvery):
		}
	}
}

// Pause pauses or resumes a session for each core.EffectBacklog in fx, and removes those effects.
// It is called from the group's apply goroutine, before anything that delays effects.
func (b *Broker) Pause(id uint64, fx *core.Effects) {
	first := 0
	for first < len(fx.List) && fx.List[first].Kind != core.EffectBacklog {
		first++
	}
	g := b.group(id)
	if g == nil || first == len(fx.List) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	rest := slices.DeleteFunc(fx.List[first:], func(e core.Effect) bool {
		if s := g.sessions[e.Session]; s != nil && e.Kind == core.EffectBacklog {
			s.pause.set(e.Active)
		}
		return e.Kind == core.EffectBacklog
	})
	fx.List = fx.List[:first+len(rest)]
}
