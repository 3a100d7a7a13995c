package session

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestAnEndpointWaitsForTheFeatureLevelThatItNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		raisedAfter time.Duration
		held        string
		text        string
	}{
		"it is there":             {0, "node 2 is older", ""},
		"it is about to be there": {time.Second, "", ""},
		"a member is older":       {time.Hour, "node 2 is older", "not available yet: node 2 is older"},
		"nobody raises it":        {time.Hour, "", "the cluster's upgrade is not finished"},
	} {
		replay.Test(t, func(t *testing.T) {
			begun := time.Now()
			b := newBroker(&fakeGroup{})
			b.o.Level = func(uint64) (uint64, string) {
				if time.Since(begun) >= c.raisedAfter {
					return 2, c.held
				}
				return 1, c.held
			}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if err := b.awaitLevel(ctx, 1, 2); (err == nil) != (c.text == "") || (err != nil && !strings.Contains(err.Error(), c.text)) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
