package link

import (
	"time"

	"github.com/understudy-mq/understudy/link/wire"
)

// clockReading is a time of a primary's node in Unix ms, and the later moment at which this node received it.
type clockReading struct {
	theirs   int64
	received time.Time
}

// earliest returns a time that the other node's clock had reached at a moment, or 0 if either is unknown.
func (r clockReading) earliest(moment time.Time) int64 {
	if r.theirs == 0 || moment.IsZero() {
		return 0
	}
	return r.theirs + moment.Sub(r.received).Milliseconds() - 1 // both terms are rounded
}

// readiness returns the account for the primary's node i. With an age instead of a time, a slow path would understate
// the possible loss.
func (l *Link) readiness(i int) *wire.Readiness {
	if l.o.Readiness == nil {
		return nil
	}
	point := time.Now()
	for _, f := range l.Followers() {
		if f.Lag.CaughtUp.Before(point) {
			point = f.Lag.CaughtUp
		}
	}
	r := l.o.Readiness()
	l.mu.Lock()
	defer l.mu.Unlock()
	r.CompleteUntil = l.sources[i].clock.earliest(point)
	return &r
}

// inheritBackup passes on the time of the primary's last backup, so that a backup cannot end unnoticed at a promotion.
// Whole seconds keep the time from changing with every heartbeat.
func (l *Link) inheritBackup(asked time.Time, a *wire.BeatAnswer) {
	if l.o.BackedUp != nil && a.LastBackup > 0 {
		age := time.Duration(a.Now-a.LastBackup) * time.Millisecond
		l.o.BackedUp(asked.Add(-age).Truncate(time.Second).UnixMilli())
	}
}
