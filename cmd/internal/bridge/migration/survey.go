package migration

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/text/namefilter"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// Surveys are surveyInterval apart, or surveyRest times as long as the listings of all vhosts took.
	surveyInterval = time.Second
	surveyRest     = 4
	// surveyWait is how long a request waits for a survey that may find its reply queue.
	surveyWait = 5 * time.Second
)

// survey is the state of both brokers at about one time. It does not change once pair.last has it.
type survey struct {
	at       [2]*topology
	begun    time.Time
	err      error           // why a topology is old or assumed
	selected map[string]bool // has the queues of both brokers
	replaced chan struct{}   // is closed when pair.last has a newer survey
}

// keepSurveying reads both brokers, and adjusts the definitions and the routes, until the pair ends.
func (p *pair) keepSurveying(mirror *mirror) {
	view := newView(p)
	for p.ctx.Err() == nil {
		s, err := p.survey()
		if err != nil {
			p.fail(err)
			return
		}
		took := time.Since(s.begun)
		wanted := p.adjust(s, mirror)
		old := p.last.Swap(s)
		p.setRoutes(s, wanted)
		if old != nil {
			close(old.replaced)
		}
		if status := view.update(s, mirror); p.ctx.Err() == nil {
			p.o.Report(status)
		}
		mirror.save(p.ctx)
		task.Sleep(p.ctx, min(max(took, probeGap), surveyInterval))
		p.o.Load.surveyed(p, took)
		p.hurry.Sleep(p.ctx, p.o.Load.surveyPeriod()-took)
	}
}

// adjust declares whatever is missing, and returns the routes that should run.
func (p *pair) adjust(s *survey, mirror *mirror) map[routeID]bool {
	wanted := map[routeID]bool{}
	switch {
	case p.o.Mode == api.MigrationTry && s.err == nil:
		p.adjustTap(s, wanted)
		mirror.markTrialObjects(s)
	case p.o.Mode == api.MigrationTry:
	case s.err == nil:
		mirror.adjust(s)
		p.adjustProxies(s, wanted)
		fallthrough
	default:
		for name, selected := range s.selected {
			if selected && p.needsRoute(s, name) {
				wanted[routeID{name, neither}] = true
			}
		}
	}
	return wanted
}

// survey reads both topologies. Work queues are forwarded even while a management API fails.
func (p *pair) survey() (*survey, error) {
	s := &survey{begun: time.Now(), replaced: make(chan struct{})}
	last := p.last.Load()
	for _, at := range []side{here, there} {
		t, err := p.ends[at].Catalog.topology(p.ctx)
		if err != nil {
			s.err = fmt.Errorf("the management API of %s cannot be read, so new subscriptions get no messages from the other broker: %w",
				p.ends[at].Name, err)
		}
		switch {
		case err == nil:
			s.at[at] = t
		case last != nil && last.at[at].exchanges != nil:
			s.at[at] = last.at[at]
		case at == there:
			s.at[at] = s.at[here].assumed()
		default:
			return nil, s.err
		}
	}
	return s, p.selectQueues(s)
}

func (p *pair) selectQueues(s *survey) error {
	filter, err := namefilter.New(p.o.Queues)
	if err != nil {
		return err
	}
	s.selected = map[string]bool{}
	for _, t := range s.at {
		for name := range t.queues {
			if !isPlumbing(name) {
				s.selected[name] = filter.Matches(name)
			}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.requested, func(name string, _ bool) bool {
		_, exists := s.selected[name]
		return !exists
	})
	maps.Copy(s.selected, p.requested)
	return filter.Err()
}

// surveyedAfter returns a survey that began after a given time, or the newest one if that takes too long.
func (p *pair) surveyedAfter(ctx context.Context, after time.Time) *survey {
	ctx, cancel := context.WithDeadline(ctx, after.Add(surveyWait))
	defer cancel()
	for {
		s := p.last.Load()
		if s.covers(after) {
			return s
		}
		p.hurry.Wake()
		select {
		case <-s.replaced:
		case <-ctx.Done():
			return s
		case <-p.ctx.Done():
			return s
		}
	}
}

// lookUp implements bridge.TransferOptions.Listed. s may be nil.
func (s *survey) lookUp(at side, name string) bridge.Listed {
	if s == nil || s.err != nil {
		return bridge.Unlisted
	}
	switch q := s.at[at].queues[name]; {
	case q == nil:
		return bridge.Absent
	case q.Exclusive:
		return bridge.Exclusive
	}
	return bridge.Present
}
