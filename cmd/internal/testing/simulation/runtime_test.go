package simulation

import (
	"runtime"
	"runtime/debug"
	"testing"
)

// TestMain tunes the runtime. A simulation does little at each simulated instant, so a second
// processor mostly spins; the flag -cpu adds processors, and with them more orders of goroutines.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	m.Run()
}
