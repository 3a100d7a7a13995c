package process

import (
	"runtime/metrics"
	"time"

	"golang.org/x/sys/unix"
)

// Runnable returns the number of goroutines that wait for a processor, and the number of processors.
func Runnable() (goroutines, processors int) {
	samples := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}, {Name: "/sched/gomaxprocs:threads"}}
	metrics.Read(samples)
	return int(samples[0].Value.Uint64()), int(samples[1].Value.Uint64())
}

// ProcessorTime returns the processor time that the process has used.
func ProcessorTime() time.Duration {
	var used unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &used) // it fails for wrong arguments only
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
