package alarm

import (
	"cmp"
	"os"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/process"
)

// System returns Gauges that measure this process's memory and the file system of a directory.
func System(folder string) Gauges {
	total := refreshed(systemMemory)
	return func() Reading {
		r := Reading{MemoryUsed: memoryUsed("/proc/self/statm"), MemoryTotal: total()}
		r.MemoryGarbage = r.MemoryUsed - min(process.NeededMemory(), r.MemoryUsed)
		if disk, err := vfs.Default.GetDiskUsage(folder); err == nil {
			r.DiskFree = disk.AvailBytes
			r.DiskTotal = disk.TotalBytes
		}
		return r
	}
}

// totalLifetime is the time after which the memory's size is read again, because a pod can be resized.
const totalLifetime = 10 * time.Second

// refreshed caches a size for totalLifetime. A result of 0, which means unknown, keeps the last size.
func refreshed(read func() uint64) func() uint64 {
	var mu sync.Mutex
	var size uint64
	var at time.Time
	return func() uint64 {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(at) >= totalLifetime {
			size = cmp.Or(read(), size)
			at = time.Now()
		}
		return size
	}
}

// memoryUsed returns the process's resident memory without mapped files, which the kernel can
// evict. If statm is unavailable, it returns the Go runtime's own figure.
func memoryUsed(statm string) uint64 {
	b, err := os.ReadFile(statm)
	if f := strings.Fields(string(b)); err == nil && len(f) > 2 {
		resident, err1 := strconv.ParseUint(f[1], 10, 64)
		shared, err2 := strconv.ParseUint(f[2], 10, 64)
		if err1 == nil && err2 == nil && resident >= shared {
			return (resident - shared) * uint64(os.Getpagesize())
		}
	}
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64() - s[1].Value.Uint64()
}

// memoryTotal returns the host's memory or the cgroup limit, whichever is lower; 0 if neither is
// known. root is "/" except in tests.
func memoryTotal(root string) uint64 {
	total := memoryLimit(root)
	for line := range linesOf(root, "/proc/meminfo") {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "MemTotal:" {
			kib, _ := strconv.ParseUint(f[1], 10, 53)
			if machine := kib << 10; total == 0 || machine < total {
				total = machine
			}
		}
	}
	return total
}
