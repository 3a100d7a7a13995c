package process

import (
	"context"
	"os"
	"runtime"
	"runtime/metrics"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A message passes from goroutine to goroutine half a dozen times in a node. While a processor is
// idle, the runtime wakes a thread at each of these steps, which finds nothing to do and goes back
// to sleep. So a node that half a core carries runs on one processor.
const (
	sampleInterval = 100 * time.Millisecond
	// lightLoad, in cores, for lightSamples in a row leaves a node one processor.
	lightLoad    = 0.5
	lightSamples = 5
	// heavyLoad gives it all of them back at once. It has to be less than two thirds: the log's syncs
	// may keep the one processor from working for a third of the time.
	heavyLoad = 0.6
	// On one processor every client waits for each disk read, listing and garbage collection. So a
	// node keeps all processors for pauseSamples after it has read from disk, and while a collection
	// has more than smallHeapBytes to scan: thousands of clients or queues.
	pauseSamples   = 100
	smallHeapBytes = 16 << 20
	// metadataBlocks of 512 bytes may be read in one look just because a file is written.
	metadataBlocks = 32
)

// FitProcessors has the process run on one processor while its load is light and no long pauses
// are expected, until ctx ends.
func FitProcessors(ctx context.Context, pausesExpected func() bool) {
	defer runtime.SetDefaultGOMAXPROCS()
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	var l lightness
	for at, used := time.Now(), processorTime(); ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		total := processorTime()
		was := l.light()
		l.observe(float64(total-used) / float64(now.Sub(at)))
		if pausesExpected() {
			l = lightSamples - pauseSamples
		}
		at, used = now, total
		switch {
		case l.light() && !was:
			runtime.GOMAXPROCS(1)
		case was && !l.light():
			runtime.SetDefaultGOMAXPROCS() // with which the runtime follows the cgroup's limit again
		}
	}
}

// lightness counts the looks in a row that found a light load, up to lightSamples.
type lightness int

func (l lightness) light() bool { return l == lightSamples }

// observe takes note of how many cores the process has kept busy since the last one.
func (l *lightness) observe(load float64) {
	switch {
	case load < lightLoad:
		*l = min(*l+1, lightSamples)
	case load > heavyLoad || !l.light():
		*l = min(*l, 0)
	}
}

// WatchPauses returns a function that reports whether the heap is large, or whether the log or any
// device has been read since its last call.
func WatchPauses(logReads func() uint64) func() bool {
	reads := logReads()
	blocks := usage().Inblock
	heap := []metrics.Sample{{Name: "/gc/scan/total:bytes"}}
	return func() bool {
		readsBefore, blocksBefore := reads, blocks
		reads, blocks = logReads(), usage().Inblock
		metrics.Read(heap)
		return reads != readsBefore || blocks-blocksBefore > metadataBlocks || heap[0].Value.Uint64() > smallHeapBytes
	}
}

func usage() (used unix.Rusage) {
	_ = unix.Getrusage(unix.RUSAGE_SELF, &used) // it fails for wrong arguments only
	return used
}

func processorTime() time.Duration {
	used := usage()
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// sysmonSetting has the Go runtime's monitor thread (sysmon) poll, from every 20 us while system
// calls block to every 10 ms, instead of falling asleep when all is idle. A node is idle between
// any two batches; the first system call after that wakes a sleeping monitor, which then polls
// every 20 us for a millisecond: of three nodes' processor time a third, wake-ups of other threads
// included. The runtime keeps its monitor awake only while it traces its scheduler, and reads that
// setting only when a process begins. So this one begins anew, once, under the same process id. The
// trace's first line is due when the machine has been up for 25 days, and one every 25 days from
// then on.
const sysmonSetting = "schedtrace=2147483647"

// KeepSysmonAwake begins this process anew with a calm monitor, unless it has one or GODEBUG says how often to
// trace. It returns if it need not or cannot: a node serves all the same.
func KeepSysmonAwake() error {
	environment, changed := sysmonEnvironment(os.Environ())
	if !changed {
		return nil
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	defer holdParentDeathSignal()()
	return &os.PathError{Op: "exec", Path: program, Err: syscall.Exec(program, os.Args, environment)}
}

// sysmonEnvironment is the environment for a calm monitor, and whether it differs from what is given.
func sysmonEnvironment(environ []string) ([]string, bool) {
	settings := []string{sysmonSetting}
	var rest []string
	for _, v := range environ {
		value, is := strings.CutPrefix(v, "GODEBUG=")
		switch {
		case !is:
			rest = append(rest, v)
		case strings.Contains(","+value, ",schedtrace="):
			return environ, false
		case value != "":
			settings = append(settings, value)
		}
	}
	return append(rest, "GODEBUG="+strings.Join(settings, ",")), true
}
