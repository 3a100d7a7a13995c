package management

import (
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/limits"
)

func TestEveryLimitOfTheMachineIsOneProblemForAnHour(t *testing.T) {
	now, names := time.Now(), map[string]bool{}
	fields := reflect.TypeFor[core.Limits]().NumField()
	for i := range fields {
		with := func(o core.Overrun) (w core.Work) {
			reflect.ValueOf(&w.Limits).Elem().Field(i).Set(reflect.ValueOf(o))
			return w
		}
		v := &view{now: now, node: "n", work: map[uint64]core.Work{
			1: with(core.Overrun{Count: 2, Stamp: now.UnixMilli(), Text: "the newer"}),
			2: with(core.Overrun{Count: 3, Stamp: now.UnixMilli() - 5, Text: "the older"}),
		}}
		got := reachedLimits(v)
		if len(got) != 1 || !strings.Contains(got[0].Why, "n: 5,") || !strings.Contains(got[0].Why, "the newer") || got[0].Remedy == "" {
			t.Fatalf("counter %d: problems %+v", i, got)
		}
		names[got[0].About] = true
		if v.now = now.Add(limitLasts + time.Second); reachedLimits(v) != nil {
			t.Errorf("counter %d: the problem does not end", i)
		}
	}
	if len(names) != fields {
		t.Errorf("%d counters have the names %v", fields, names)
	}
}

func TestAnOngoingLimitEndsSoonAfterItsLastReport(t *testing.T) {
	v := &view{limits: new(limits.Tally)}
	log := v.limits.Recording(slog.New(slog.DiscardHandler))
	limits.Holds.Report(log, "standby")
	limits.Bridges.Report(log, "2 bridges wait")
	last := v.limits.Reached()[limits.Bridges].Last
	for after, want := range map[time.Duration]int{0: 2, time.Minute: 1, 2 * time.Hour: 0} {
		if v.now = last.Add(after); len(reachedLimits(v)) != want {
			t.Errorf("after %v: problems %+v, want %d", after, reachedLimits(v), want)
		}
	}
}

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
