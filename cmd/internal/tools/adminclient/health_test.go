package adminclient

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestPreStopWaitsWhileTheQuorumNeedsTheNode(t *testing.T) {
	type span struct{ from, until time.Duration }
	always := span{0, time.Hour + time.Minute}
	for name, c := range map[string]struct {
		needed, unready, deleted span
		after                    time.Duration
		reason                   string // empty for a timeout
	}{
		"a healthy cluster":      {reason: "keeps its quorum"},
		"another node is down":   {needed: span{0, 10 * time.Minute}, after: 10 * time.Minute, reason: "keeps its quorum"},
		"it stays down":          {needed: always, after: time.Hour},
		"an election meanwhile":  {needed: always, unready: span{time.Minute, time.Minute + 10*time.Second}, after: time.Hour},
		"a DNS glitch meanwhile": {needed: always, deleted: span{time.Minute, time.Minute + 2*time.Second}, after: time.Hour},
		"the quorum is lost":     {needed: always, unready: always, after: unreadyFor, reason: "not ready"},
		"an uninstall":           {needed: always, deleted: always, after: unresolvedFor, reason: "being removed"},
	} {
		replay.Test(t, func(t *testing.T) {
			began := time.Now()
			during := func(s span) bool { return time.Since(began) >= s.from && time.Since(began) < s.until }
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			reason, err := stopGate{log: io.Discard, deleted: func() bool { return during(c.deleted) }, check: func(name string) error {
				if during(map[string]span{"may-stop": c.needed, "ready": c.unready}[name]) {
					return errors.New("503")
				}
				return nil
			}}.wait(ctx)
			if took := time.Since(began); took != c.after || !strings.Contains(reason, c.reason) || (err != nil) != (c.reason == "") {
				t.Errorf("%s: %q, %v after %v; want %q after %v", name, reason, err, took, c.reason, c.after)
			}
		})
	}
}
