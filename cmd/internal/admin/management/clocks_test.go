package management

import (
	"testing"
	"time"
)

func TestAnOlderReleasesClockIsNeverOverestimatedForAWrongOwnClock(t *testing.T) {
	sampled := time.UnixMilli(1_700_000_000_000)
	for own, want := range map[time.Duration]time.Duration{3 * time.Second: 3 * time.Second, time.Hour: 0, -time.Hour: 0} {
		if got := estimate(sampled, sampled.Add(own)).Sub(sampled); got != want {
			t.Errorf("own clock %v after the sample: %v, want %v", own, got, want)
		}
	}
}
