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

	"github.com/understudy-mq/understudy/internal/task"
)

// A message passes between goroutines about six times in a node. While a processor is idle, the
// runtime wakes a thread at each of these steps, which finds no work and sleeps again. So a node
// that needs less than half a core runs with GOMAXPROCS=1.
const (
	sampleInterval = 100 * time.Millisecond
	// A node drops to one processor after lightSamples consecutive samples with a load below lightLoad
	// cores.
	lightLoad    = 0.5
	lightSamples = 5
	// heavyLoad is the load, in cores, above which a node gets all processors back at once. It must be
	// below two thirds, because the log's syncs can block the single processor for a third of the
	// time.
	heavyLoad = 0.6
	// On one processor every client waits for each disk read, listing and garbage collection. So a
	// node keeps all processors for pauseSamples after it has read from disk, and while a collection
	// has more than smallHeapBytes to scan: thousands of clients or queues.
	pauseSamples   = 100
	smallHeapBytes = 16 << 20
	// metadataBlocks is the number of 512-byte blocks read per sample that is ignored, because writing
	// a file also reads metadata.
	metadataBlocks = 32
)

// FitProcessors sets GOMAXPROCS to 1 while the load is light and no long pauses are expected, and
// to its default otherwise. It runs until ctx ends.
func FitProcessors(ctx context.Context, pausesExpected func() bool) {
	defer runtime.SetDefaultGOMAXPROCS()
	var l lightness
	for at, used := time.Now(), ProcessorTime(); task.Tick(ctx, sampleInterval); {
		now := time.Now()
		total := ProcessorTime()
		was := l.light()
		l.observe(float64(total-used) / float64(now.Sub(at)))
		if pausesExpected() || (was && runtime.GOMAXPROCS(0) > 1) { // see UseAllProcessors
			l = lightSamples - pauseSamples
		}
		at, used = now, total
		switch {
		case l.light() && !was:
			runtime.GOMAXPROCS(1)
		case was && !l.light():
			runtime.SetDefaultGOMAXPROCS() // the runtime tracks the cgroup's CPU limit again
		}
	}
}

// UseAllProcessors undoes a drop to one processor at once. Work that blocks a processor calls it
// first, because FitProcessors reacts only at its next sample.
func UseAllProcessors() {
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) == 1 {
		runtime.SetDefaultGOMAXPROCS()
	}
}

// lightness counts the consecutive samples with a light load, up to lightSamples. A negative value
// delays the drop to one processor.
type lightness int

func (l lightness) light() bool { return l == lightSamples }

// observe records a sample: the average number of cores used since the previous sample.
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

// ProcessorTime returns the processor time that the process has used.
func ProcessorTime() time.Duration {
	used := usage()
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// sysmonSetting is the GODEBUG setting that keeps the Go runtime's monitor thread (sysmon) polling,
// at intervals of 20 us to 10 ms, instead of sleeping when the process is idle. A node is idle
// between any two batches. The next system call wakes a sleeping sysmon, which then polls every 20
// us for a millisecond. With the threads that it wakes, that cost a third of a three-node cluster's
// CPU time. The runtime keeps sysmon awake only while it traces the scheduler, so the setting asks
// for a trace line every 25 days of the host's uptime.
const sysmonSetting = "schedtrace=2147483647"

// KeepSysmonAwake re-executes the program, under the same process ID, with sysmonSetting in
// GODEBUG, which the runtime reads only at startup. It returns nil if GODEBUG already sets
// schedtrace, and an error if the exec fails. A node works in either case.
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

// sysmonEnvironment adds sysmonSetting to GODEBUG in environ, unless schedtrace is already set. It
// reports whether it has changed anything.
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
