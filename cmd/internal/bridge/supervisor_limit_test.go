package bridge

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/limits"
)

func TestABridgeOverTheLimitIsReportedWhileItWaits(t *testing.T) {
	var tally limits.Tally
	extra := Bridge{Name: "one too many"}
	known := map[Bridge]bool{extra: true}
	s := New(Options{Logger: tally.Recording(slog.New(slog.DiscardHandler)), Known: func() map[Bridge]bool { return known }})
	for i := range bridgesMax {
		b := Bridge{Name: fmt.Sprint(i)}
		known[b], s.workers[b.key()] = true, &worker{bridge: b}
	}
	s.adjust(t.Context())
	s.adjust(t.Context())
	delete(known, extra)
	s.adjust(t.Context())
	if got := tally.Reached()[limits.Bridges]; got.Count != 2 || !strings.HasPrefix(got.Subject, "1 ") {
		t.Errorf("reported %+v, want one waiting bridge twice", got)
	}
}

func TestAPrefetchOverTheLimitIsReported(t *testing.T) {
	for component, format := range map[string]string{
		ComponentShovel: `{"src-prefetch-count":%d}`, LinkOfQueue: `{"definition":{"prefetch-count":%d}}`,
	} {
		for prefetch, want := range map[int]uint64{0: 0, prefetchMax: 0, prefetchMax + 1: 1} {
			var tally limits.Tally
			reportPrefetch(tally.Recording(slog.New(slog.DiscardHandler)), Bridge{Component: component, Value: fmt.Sprintf(format, prefetch)})
			if got := tally.Reached()[limits.BridgePrefetch].Count; got != want {
				t.Errorf("%s with prefetch %d: %d reports, want %d", component, prefetch, got, want)
			}
		}
	}
}
