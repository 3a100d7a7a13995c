package management

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/limits"
)

func TestOnlyTheEvictionOfAValidLoginIsReported(t *testing.T) {
	for idle, want := range map[time.Duration]uint64{time.Minute: 1, loginIdles: 0} {
		var tally limits.Tally
		l := logins{log: tally.Recording(slog.New(slog.DiscardHandler))}
		now := time.Now()
		for i := range loginsMax + 1 {
			l.keep(now, fmt.Sprint(i), knownLogin{user: "u", begun: now.Add(-idle), used: now.Add(-idle)})
		}
		if got := tally.Reached()[limits.Logins].Count; got != want {
			t.Errorf("idle for %v: %d reports, want %d", idle, got, want)
		}
	}
}

func TestLogoutsDisplaceNoValidLoginAndAreRemembered(t *testing.T) {
	var tally limits.Tally
	l := logins{log: tally.Recording(slog.New(slog.DiscardHandler))}
	now := time.Now()
	l.exchange(now, []login{{Hash: "valid", User: "u"}})
	for i := range loginsMax + 1 {
		now = now.Add(time.Millisecond)
		l.exchange(now, []login{{Hash: fmt.Sprint(i), User: "u"}, {Hash: fmt.Sprint(i), User: "u", Ended: true}})
	}
	if x, known := l.use(now, "valid"); !known || x.over(now) || len(tally.Reached()) > 0 {
		t.Errorf("the valid login is known: %v; reported: %v", known, tally.Reached())
	}
	l.exchange(now, []login{{Hash: "1", User: "u"}}) // from a node that has missed the logout
	if !l.known["1"].ended || len(l.known) != loginsMax+1 {
		t.Errorf("%d logins are known; the oldest remembered logout is %+v", len(l.known), l.known["1"])
	}
}

func TestAVhostNamesTheLimitForWhichAnyFragmentWaits(t *testing.T) {
	for want, v := range map[string]core.VhostInfo{
		"":                         {},
		limits.VhostShare.Reason(): {Backlogged: true},
		limits.Teardown.Reason():   {Backlogged: true, TearingDown: true},
	} {
		var sum totals
		for _, fragment := range []core.VhostInfo{{}, v, {}} {
			sum.add(&totals{Waiting: vhostWaiting(&fragment)})
		}
		if sum.Waiting != want {
			t.Errorf("%+v: the reason is %q, want %q", v, sum.Waiting, want)
		}
	}
}
