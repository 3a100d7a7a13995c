package process

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
)

func TestTheSoftLimitLeavesRoomForGarbageDuringAnAlarm(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	defer SetMemoryLimit(0)
	const live = 64 << 20
	backlog := make([]byte, live)
	runtime.GC()
	for alarm, want := range map[uint64][2]int64{
		0:        {math.MaxInt64, math.MaxInt64},
		4 * live: {4 * live, 4 * live},
		live / 2: {live + live/2/garbageShare, 2 * live},
	} {
		SetMemoryLimit(alarm)
		if got := debug.SetMemoryLimit(-1); got < want[0] || got > want[1] {
			t.Errorf("with the alarm at %d bytes, the soft limit is %d, want it within %d", alarm, got, want)
		}
	}
	runtime.KeepAlive(backlog)
}

func TestTheSoftLimitFollowsAnAdministratorsLimitButNotBelowTheSettings(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	defer SetMemoryLimit(0)
	const configured = 4 << 30
	SetMemoryLimit(configured)
	for _, limit := range []uint64{3 * configured, 2 * configured, 1, configured} {
		RaiseMemoryLimit(limit)
		if got, want := debug.SetMemoryLimit(-1), int64(max(limit, configured)); got != want {
			t.Errorf("with the alarm at %d bytes, the soft limit is %d, want %d", limit, got, want)
		}
	}
}
