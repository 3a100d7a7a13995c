package identity

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

const (
	probeInterval = 30 * time.Second
	retryInterval = 2 * time.Second // after a probe that failed
	probeTimeout  = 10 * time.Second
)

// tally counts logins or token refreshes by their result.
type tally struct{ succeeded, failed atomic.Uint64 }

func (t *tally) note(err error) {
	if err != nil {
		t.failed.Add(1)
	} else {
		t.succeeded.Add(1)
	}
}

func (t *tally) count() Count { return Count{t.succeeded.Load(), t.failed.Load()} }

// Count has the numbers of logins or token refreshes since the node's start, by result.
type Count struct{ Succeeded, Failed uint64 }

// Status is the state of a node's backends.
type Status struct {
	Logins     map[string]Count // by backend
	Refreshes  Count
	KeyFetches Count
	// Probes has the result of the last probe of each configured backend; "" is a success.
	Probes map[string]string
}

// probes records whether each login backend's servers answered the last check.
type probes struct {
	wake task.Signal // triggers a probe; has capacity 1

	mu      sync.Mutex
	results map[string]string
}

func (p *probes) soon() {
	p.wake.Wake()
}

// CountLogin counts the result of a login.
func (s *Service) CountLogin(backend string, err error) { s.logins[backend].note(err) }

// CountRefresh counts the result of an external user's refresh.
func (s *Service) CountRefresh(err error) { s.refreshes.note(err) }

// Status returns the state of the backends. It never waits for one.
func (s *Service) Status() Status {
	x := Status{Logins: map[string]Count{}, Refreshes: s.refreshes.count(), KeyFetches: s.oauth.keys.fetches.count()}
	for name, t := range s.logins {
		x.Logins[name] = t.count()
	}
	s.probes.mu.Lock()
	defer s.probes.mu.Unlock()
	x.Probes = maps.Clone(s.probes.results)
	return x
}

// probe checks that the servers of the configured login backends answer. It does so regularly, and
// after a change of their rules, until ctx ends.
func (s *Service) probe(ctx context.Context) {
	for pause := retryInterval; ; {
		results, failed := map[string]string{}, false
		for _, b := range s.backends {
			if !b.Enabled() {
				continue
			}
			bounded, cancel := context.WithTimeout(ctx, probeTimeout)
			results[b.Name()] = ""
			if err := b.Probe(bounded); err != nil {
				if failed = true; pause > retryInterval { // not the first failure in a row
					results[b.Name()] = err.Error()
				}
			}
			cancel()
		}
		s.probes.mu.Lock()
		s.probes.results = results
		s.probes.mu.Unlock()
		wait := probeInterval
		if failed {
			wait, pause = pause, min(2*pause, probeInterval)
		} else {
			pause = retryInterval
		}
		select {
		case <-ctx.Done():
			return
		case <-s.probes.wake:
		case <-time.After(wait):
		}
	}
}
