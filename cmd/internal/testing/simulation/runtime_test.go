package simulation

import (
	"runtime"
	"runtime/debug"
	"testing"
)

// TestMain tunes the runtime. A simulation does little at each simulated instant, so a second
// processor mostly spins.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(1000)
	debug.SetMemoryLimit(1 << 30)
	m.Run()
}
