package identity

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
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
	x.Probes = map[string]string{}
	maps.Copy(x.Probes, s.probes.results)
	if s.o.HTTP != nil {
		x.Probes[httpauth.Name] = cmp.Or(s.o.HTTP.Failure(), x.Probes[httpauth.Name])
	}
	return x
}

// probe checks that the servers of the configured login backends answer. It does so regularly, and
// after a change of their rules, until ctx ends.
func (s *Service) probe(ctx context.Context) {
	pauses := task.Doubling(retryInterval, probeInterval)
	for failedBefore := false; ; {
		results, failed := map[string]string{}, false
		for name, probe := range s.probesInUse {
			bounded, cancel := context.WithTimeout(ctx, probeTimeout)
			results[name] = ""
			if err := probe(bounded); err != nil {
				if failed = true; failedBefore {
					results[name] = err.Error()
				}
			}
			cancel()
		}
		s.probes.mu.Lock()
		s.probes.results = results
		s.probes.mu.Unlock()
		wait := probeInterval
		if failed {
			wait = pauses.NextBackOff()
		} else {
			pauses.Reset()
		}
		failedBefore = failed
		select {
		case <-ctx.Done():
			return
		case <-s.probes.wake:
		case <-time.After(wait):
		}
	}
}

// probesInUse yields the name and the probe of each backend that is configured and may admit users.
func (s *Service) probesInUse(yield func(string, func(context.Context) error) bool) {
	for _, b := range s.backends {
		if b.Enabled() && s.Uses(b.Name()) && !yield(b.Name(), b.Probe) {
			return
		}
	}
	if s.o.HTTP != nil {
		yield(httpauth.Name, s.o.HTTP.Probe)
	}
}
