package migration

import (
	"sync"
	"time"
)

const (
	// Looks take at most one part in lookRest of the time, apart from a burst of lookBurst.
	lookRest  = 10
	lookBurst = time.Second
)

// Load is the budget for the listings that the migrations of all vhosts request from one broker. The zero value is ready for use.
type Load struct {
	mu      sync.Mutex
	surveys map[*pair]time.Duration // the length of each one's last
	paidAt  time.Time               // when the looks so far are within the budget
}

// surveyed records the length of a survey.
func (l *Load) surveyed(p *pair, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.surveys == nil {
		l.surveys = map[*pair]time.Duration{}
	}
	l.surveys[p] = took
}

// surveyPeriod returns the time from the start of a vhost's survey to the next.
func (l *Load) surveyPeriod() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all time.Duration
	for _, took := range l.surveys {
		all += took
	}
	return max(surveyInterval, min(surveyRest*all, listingTimeout))
}

func (l *Load) leave(p *pair) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.surveys, p)
}

// untilLook returns the time until the budget allows a look.
func (l *Load) untilLook() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(time.Until(l.paidAt.Add(-lookRest*lookBurst)), 0)
}

func (l *Load) looked(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.paidAt.Before(now) {
		l.paidAt = now
	}
	l.paidAt = l.paidAt.Add(lookRest * max(took, probeGap))
}
