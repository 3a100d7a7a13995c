package session

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
)

// endingEvery is how often a wait checks whether its client has gone.
const endingEvery = 50 * time.Millisecond

// slowDownFor is how long a request of the state machine slows a publisher down.
const slowDownFor = time.Second

// pause blocks a session's further commands while the state machine has deferred earlier ones. The
// submitter's limit on commands in flight cannot do that, because it counts a deferred command as
// applied. It also slows a publisher down while deliveries lag behind its messages.
type pause struct {
	over   atomic.Pointer[chan struct{}] // closed when the pause ends; nil if there is none
	slowed atomic.Pointer[slowDown]      // nil at full speed
	listed bool                          // the session is in group.paused; guarded by group.mu
}

// slowDown delays each submit of a session for some time.
type slowDown struct {
	delay time.Duration
	until time.Time
}

// apply carries out a core.EffectBacklog.
func (p *pause) apply(e *core.Effect) {
	if e.Count == 0 {
		p.set(e.Active)
		return
	}
	p.slowed.Store(&slowDown{delay: time.Duration(e.Count) * time.Millisecond, until: time.Now().Add(slowDownFor)})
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
	switch slowed := p.slowed.Load(); {
	case slowed == nil:
	case time.Now().Before(slowed.until) && !e.Ending():
		time.Sleep(slowed.delay)
	default:
		p.slowed.CompareAndSwap(slowed, nil)
	}
	for over := p.over.Load(); over != nil && !e.Ending(); over = p.over.Load() {
		<-*over
	}
}

// watchPaused makes sure that a session's pause ends if its client goes. One timer serves the whole group,
// because thousands of sessions with a timer each would keep all processors busy. g.mu is held.
func (g *group) watchPaused(s *Session) {
	if s.pause.listed || s.pause.over.Load() == nil {
		return
	}
	s.pause.listed = true
	g.paused = append(g.paused, s)
	if len(g.paused) == 1 {
		time.AfterFunc(endingEvery, g.checkPaused)
	}
}

// checkPaused ends the pauses of the sessions whose connections are closing.
func (g *group) checkPaused() {
	defer panics.Recover(g.o.Logger, panics.Task, nil)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.paused = slices.DeleteFunc(g.paused, func(s *Session) bool {
		if s.endpoint.Ending() {
			s.pause.set(false)
		}
		s.pause.listed = s.pause.over.Load() != nil
		return !s.pause.listed
	})
	if len(g.paused) > 0 {
		time.AfterFunc(endingEvery, g.checkPaused)
	}
}

// Pause pauses, resumes or slows down a session for each core.EffectBacklog in fx, and removes those
// effects. It is called from the group's apply goroutine, before anything that delays effects.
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
			s.pause.apply(&e)
			g.watchPaused(s)
		}
		return e.Kind == core.EffectBacklog
	})
	fx.List = fx.List[:first+len(rest)]
}

// ReportSlow tells the state machine whether a subscriber session's client reads more slowly than
// the broker writes, and reports whether it could. It is safe from any goroutine.
func (s *Session) ReportSlow(slow bool) (reported bool) {
	return s.submitRelaxed(entry.Append(nil, &entry.SubscriberSlow{Ref: s.ref(0), Slow: slow}), 1, false) == nil
}
