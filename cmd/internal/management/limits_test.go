package management

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/limits"
)

func TestOnlyTheEvictionOfAValidLoginIsReported(t *testing.T) {
	for idle, want := range map[time.Duration]uint64{time.Minute: 1, loginIdles: 0} {
		var tally limits.Tally
		l, now := logins{log: tally.Recording(slog.New(slog.DiscardHandler))}, time.Now()
		for i := range loginsMax + 1 {
			l.keep(now, fmt.Sprint(i), knownLogin{user: "u", begun: now.Add(-idle), used: now.Add(-idle)})
		}
		if got := tally.Reached()[limits.Logins].Count; got != want {
			t.Errorf("idle for %v: %d reports, want %d", idle, got, want)
		}
	}
}
