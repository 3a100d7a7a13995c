package process

import "runtime/metrics"

// Runnable returns the number of goroutines that wait for a processor, and the number of processors.
func Runnable() (goroutines, processors int) {
	samples := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}, {Name: "/sched/gomaxprocs:threads"}}
	metrics.Read(samples)
	return int(samples[0].Value.Uint64()), int(samples[1].Value.Uint64())
}
