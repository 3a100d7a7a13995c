package migration

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/longlock"
)

// This file keeps a message from overtaking a binding. A caller may bind its reply queue, and name it only in the request's
// body. A look is a listing of only the bindings, at the broker that the message leaves.

// lookWait is the longest wait for the budget of a look.
const lookWait = 2 * surveyWait

// lookout has the looks at one broker.
type lookout struct {
	load  *Load
	mu    longlock.Mutex
	begun time.Time // of the last look
}

// awaitBindings returns once the other broker has the bindings that a broker had at a given time.
func (p *pair) awaitBindings(ctx context.Context, from side, at time.Time) {
	if s := p.last.Load(); s == nil || s.covers(at) { // a pair without a survey only cleans up
		return
	}
	l := &p.lookouts[from]
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.begun.After(at) || !p.awaitBudget(l, from, at) {
		return
	}
	var bindings []binding
	begun := time.Now()
	limited, cancel := context.WithTimeout(ctx, surveyWait)
	defer cancel()
	err := p.ends[from].Catalog.read(limited, Bindings, &bindings)
	l.load.looked(time.Since(begun))
	known := p.last.Load().at[from].listed
	unknown := func(b binding) bool { return !known[b] && !isPlumbing(b.Destination) && !isPlumbing(b.Source) }
	if (err != nil || slices.ContainsFunc(bindings, unknown)) && !p.surveyedAfter(ctx, begun).covers(at) {
		p.noteSlowListings(from)
	}
	l.begun = begun
}

func (p *pair) noteSlowListings(at side) {
	p.notes.add(&p.lookouts[at], fmt.Sprintf("%s lists its bindings too slowly, so a caller there that names a new reply queue "+
		"only in the request's body can miss replies", p.ends[at].Name))
}

// awaitBudget reports whether a look is allowed, and is still needed for a message of a given time. Meanwhile the next
// survey may cover that message. A broker that is too slow for both must not delay every message.
func (p *pair) awaitBudget(l *lookout, from side, at time.Time) bool {
	for end := time.Now().Add(lookWait); ; {
		s, wait := p.last.Load(), l.load.untilLook()
		switch {
		case s.covers(at):
			return false
		case wait == 0:
			return true
		case min(wait, p.o.Load.surveyPeriod()) > lookWait || time.Now().After(end):
			p.noteSlowListings(from)
			return false
		}
		select {
		case <-s.replaced:
		case <-time.After(min(wait, time.Until(end)+probeGap)):
		case <-p.ctx.Done():
			return false
		}
	}
}

// covers reports whether waiting for a newer survey is needless or futile.
func (s *survey) covers(at time.Time) bool { return s.begun.After(at) || s.err != nil }

// ages tells that a backlog is older than its delivery, so that it needs no look.
type ages struct {
	mu     sync.Mutex
	counts []counted // the oldest first
	taken  int       // the calls of next
}

// counted says that the next messages were in the source at a time.
type counted struct {
	messages int
	at       time.Time
}

// mark returns a value for note. It is called before the source is counted.
func (a *ages) mark() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.taken
}

// note takes the number of the source's ready messages. Those that have arrived since the mark may be among them, and
// would pass their age on to newer ones.
func (a *ages) note(ready, mark int, at time.Time) {
	const countsMax = 64
	a.mu.Lock()
	defer a.mu.Unlock()
	ready -= a.taken - mark
	for _, c := range a.counts {
		ready -= c.messages
	}
	if ready > 0 && len(a.counts) < countsMax {
		a.counts = append(a.counts, counted{ready, at})
	}
}

func (a *ages) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.counts = nil
}

// next returns a time at which the next message was already published.
func (a *ages) next(received time.Time) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.taken++
	if len(a.counts) == 0 {
		return received
	}
	first := &a.counts[0]
	first.messages--
	if first.messages == 0 {
		a.counts = a.counts[1:]
	}
	return first.at
}
