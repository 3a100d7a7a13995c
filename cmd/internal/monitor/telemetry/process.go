package telemetry

import (
	"os"
	"runtime/metrics"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/amqp/listener"
)

// Process has the operating system's statistics for this process. Unavailable values are 0.
type Process struct {
	ResidentBytes       int64
	OpenFiles, MaxFiles int
	DiskFreeBytes       int64 // on the data directory's file system
	Runnable            int   // goroutines that wait for a processor
}

// ReadProcess returns the current statistics. data is the data directory.
func ReadProcess(data string) Process {
	resident, _ := residentBytes()
	open, _ := openFiles()
	limit, _ := maxFiles()
	free, _ := diskFree(data)
	return Process{
		ResidentBytes: int64(resident),
		OpenFiles:     int(open),
		MaxFiles:      int(limit),
		DiskFreeBytes: int64(free),
		Runnable:      runnable(),
	}
}

func runnable() int {
	sample := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return int(sample[0].Value.Uint64())
}

// residentBytes reads the process's resident memory where the system tells it.
func residentBytes() (float64, bool) {
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0, false
	}
	f := strings.Fields(string(b))
	if len(f) < 2 {
		return 0, false
	}
	pages, err := strconv.ParseUint(f[1], 10, 64)
	return float64(pages) * float64(os.Getpagesize()), err == nil
}

func openFiles() (float64, bool) {
	if info, err := os.Stat("/proc/self/fd"); err == nil && info.Size() > 0 { // Linux 6.2 and later count them
		return float64(info.Size()), true
	}
	d, err := os.ReadDir("/proc/self/fd")
	return float64(len(d)), err == nil
}

func maxFiles() (float64, bool) {
	limit := listener.FilesMax()
	return float64(limit), limit > 0
}

func diskFree(data string) (float64, bool) {
	disk, err := vfs.Default.GetDiskUsage(data)
	return float64(disk.AvailBytes), err == nil
}
