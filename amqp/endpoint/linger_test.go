package endpoint

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
)

// lingering has a client publish one message every gap for 100 ms, after it once had so many unconfirmed. What goes on is confirmed at once.
// It answers the most that went on together.
func lingering(l *linger, window uint64, gap time.Duration) (highest uint64) {
	now := time.Unix(1, 0)
	l.published = window
	l.over(now)
	l.end(now, false)
	for end := now.Add(100 * time.Millisecond); now.Before(end); now = now.Add(gap) {
		l.answered.Store(l.handed)
		if l.published++; l.over(now) {
			highest = max(highest, l.published-l.handed)
			l.end(now, true)
		}
	}
	return highest
}

func TestOnlyAPartOfWhatABusyClientLeavesUnconfirmedLingers(t *testing.T) {
	for name, c := range map[string]struct {
		window uint64
		gap    time.Duration
		silent bool
		want   uint64
	}{
		"who waits for each confirm": {window: 1, gap: 20 * time.Microsecond, want: 1},
		"a small window":             {window: 30, gap: 20 * time.Microsecond, want: 10},
		"a large one":                {window: 1000, gap: 20 * time.Microsecond, want: 101},
		"who is brisk":               {window: 1000, gap: 100 * time.Microsecond, want: 8},
		"brisk, with a small window": {window: 30, gap: 100 * time.Microsecond, want: 1},
		"who is slower":              {window: 1000, gap: 600 * time.Microsecond, want: 1},
		"who has fallen silent":      {window: 1000, gap: 20 * time.Microsecond, silent: true, want: 1},
	} {
		if got := lingering(&linger{silent: c.silent}, c.window, c.gap); got != c.want {
			t.Errorf("%s: %d go on together, want %d", name, got, c.want)
		}
	}
}

func TestAnyOtherCommandTakesLingeringPublishesAlong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &noting{}
		status := Status{linger: linger{limit: lingerMax, measured: time.Now(), turned: time.Now(), peaks: [2]uint64{1000}}}
		c := status.Commands(s)
		c.Publish(1, false, false, nil)
		_ = c.Flush()
		s.want(t, "a publish", "publish", "later")
		c.Do(&entry.TxCommit{})
		_ = c.Flush()
		if s.want(t, "a commit", "*entry.TxCommit", "flush"); status.linger.waits() {
			t.Error("the publish waits still")
		}
	})
}
