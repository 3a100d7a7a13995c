package adminclient

import (
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/replay"
)

func TestARejoinRepeatsWhyItWaitsAndEndsIfItNeedsTheOperator(t *testing.T) {
	const lasts = 5 * time.Minute
	for state, want := range map[string]struct {
		fails bool
		took  time.Duration
	}{
		api.RejoinWaiting: {true, unansweredFor},
		api.RejoinBlocked: {true, blockedFor},
		api.RejoinRunning: {false, lasts},
	} {
		replay.Test(t, func(t *testing.T) {
			var printed strings.Builder
			began := time.Now()
			_, err := awaitRejoin(t.Context(), &printed, func() (api.Rejoin, error) {
				if time.Since(began) >= lasts {
					return api.Rejoin{State: api.RejoinDone}, nil
				}
				return api.Rejoin{State: state, Reason: "the reason"}, nil
			})
			took := time.Since(began).Truncate(time.Second)
			if (err != nil) != want.fails || (err != nil && !strings.Contains(err.Error(), "the reason")) || took != want.took {
				t.Errorf("%s: the wait ends after %v with %v", state, took, err)
			}
			if lines := strings.Count(printed.String(), "the reason"); lines < int(took/rejoinRepeat) {
				t.Errorf("%s: the reason is printed %d times in %v", state, lines, took)
			}
		})
	}
}
