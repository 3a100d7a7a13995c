package link

import (
	"math"
	"runtime/debug"
	"testing"
)

func TestASmallNodeDownloadsASnapshotInSmallRanges(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for limit, want := range map[int64]int64{
		48 << 20: 1 << 20, 96 << 20: 1 << 20, 300 << 20: 4 << 20, 512 << 20: 8 << 20, math.MaxInt64: 8 << 20,
	} {
		debug.SetMemoryLimit(limit)
		if got := fittedRangeBytes(); got != want {
			t.Errorf("a memory limit of %d gives ranges of %d bytes, want %d", limit, got, want)
		}
	}
}
