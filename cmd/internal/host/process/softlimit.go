package process

import (
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// garbageShare sets the room that the runtime's soft limit always leaves for garbage:
// 1/garbageShare of the memory alarm's limit.
const garbageShare = 10

// softLimit keeps the runtime's soft memory limit at the memory alarm's, or else just above the
// memory in use. With a limit below that, the collector would run all the time, and slow down the
// consumers that must end the alarm.
var softLimit struct {
	sync.Mutex
	configured uint64 // the alarm's limit in the settings; 0 is no limit
	raised     uint64 // the limit that an administrator has set since
	set        int64
	follow     sync.Once
}

// RaiseMemoryLimit lets the heap grow up to a memory alarm's new limit, until the next call. The configured
// limit remains the minimum, because administrators also lower the alarm's limit only to block publishers.
func RaiseMemoryLimit(bytes uint64) {
	changeSoftLimit(func() { softLimit.raised = bytes })
}

// SetMemoryLimit makes the runtime collect garbage before it raises the memory alarm. 0 is no
// limit.
func SetMemoryLimit(bytes uint64) {
	changeSoftLimit(func() {
		softLimit.configured = bytes
		softLimit.raised = 0
	})
	softLimit.follow.Do(func() {
		afterGC(func() { changeSoftLimit(func() {}) })
	})
}

func changeSoftLimit(change func()) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	softLimit.Lock()
	defer softLimit.Unlock()
	change()
	alarm := softLimit.configured
	if alarm != 0 {
		alarm = max(alarm, softLimit.raised)
	}
	if limit := softLimitFor(alarm, NeededMemory()); limit != softLimit.set {
		softLimit.set = limit
		debug.SetMemoryLimit(limit)
	}
}

func softLimitFor(alarm, needed uint64) int64 {
	if alarm == 0 {
		return math.MaxInt64
	}
	return int64(max(alarm, needed+alarm/garbageShare))
}

// NeededMemory returns the runtime's memory that no collection can free.
func NeededMemory() uint64 {
	s := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(s)
	needed := s[0].Value.Uint64() + s[1].Value.Uint64()
	for _, x := range s[2:] {
		needed -= x.Value.Uint64()
	}
	return needed
}
