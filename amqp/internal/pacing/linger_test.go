package pacing

import (
	"testing"
	"time"
)

// largestBatch returns the most publishes that are submitted together when a client publishes one
// message every gap for 100 ms. The client once had window publishes unconfirmed. Submitted
// publishes are confirmed at once.
func largestBatch(p *Pacer, window uint64, gap time.Duration) (largest uint64) {
	now, l := epoch, &p.linger
	l.published = window
	p.EndBurst(now)
	for end := now.Add(100 * time.Millisecond); now.Before(end); now = now.Add(gap) {
		l.answered.Store(l.submitted)
		p.Published()
		if batch := l.published - l.submitted; p.EndBurst(now) {
			largest = max(largest, batch)
		}
	}
	return largest
}

func TestOnlyAPartOfABusyClientsUnconfirmedPublishesLingers(t *testing.T) {
	for name, c := range map[string]struct {
		window uint64
		gap    time.Duration
		quiet  bool
		want   uint64
	}{
		"waits for each confirm": {window: 1, gap: 20 * time.Microsecond, want: 1},
		"busy, small window":     {window: 30, gap: 20 * time.Microsecond, want: 10},
		"busy, large window":     {window: 1000, gap: 20 * time.Microsecond, want: 101},
		"brisk":                  {window: 1000, gap: 100 * time.Microsecond, want: 8},
		"brisk, small window":    {window: 30, gap: 100 * time.Microsecond, want: 1},
		"slow":                   {window: 1000, gap: 600 * time.Microsecond, want: 1},
		"quiet":                  {window: 1000, gap: 20 * time.Microsecond, quiet: true, want: 1},
	} {
		if got := largestBatch(&Pacer{linger: linger{quiet: c.quiet}}, c.window, c.gap); got != c.want {
			t.Errorf("%s: %d publishes were submitted together, want %d", name, got, c.want)
		}
	}
}
