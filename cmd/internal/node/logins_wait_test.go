package node

import (
	"log/slog"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestAChangeWaitsForAShortCheckOfTheSessionsButNotForALongOne(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		for _, takes := range []time.Duration{time.Second, time.Minute} {
			began := time.Now()
			awaitBriefly(slog.New(slog.DiscardHandler), func() { time.Sleep(takes) })
			if waited := time.Since(began); waited != min(takes, reauthorizeWait) {
				t.Errorf("a check of %v delayed the change by %v", takes, waited)
			}
		}
		time.Sleep(time.Minute)
	})
}
