package bridge

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestABridgeOverTheLimitIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	known := map[Bridge]bool{{Name: "one too many"}: true}
	s := New(Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Known: func() map[Bridge]bool { return known }})
	for i := range bridgesMax {
		b := Bridge{Name: fmt.Sprint(i)}
		known[b], s.workers[b.key()] = true, &worker{bridge: b}
	}
	s.adjust(t.Context())
	s.adjust(t.Context())
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "limit=1000 waiting=1") {
		t.Errorf("the log has %q, want one warning that names the limit", got)
	}
}
