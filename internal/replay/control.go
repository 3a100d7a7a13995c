package replay

// installed is set by the runtime, and only if it was built with the overlay.
var installed any

// control is implemented in the overlay's file runtime/replay_control.go.txt. The runtime cannot
// import this package, so the methods have only built-in types.
type control interface {
	// Begin starts a run, which consists of the caller and the next bubble that it starts. Only
	// locks in files below the directory project can end a turn.
	Begin(project string, seed uint64, ranked bool, demoteOneIn, yieldOneIn uint64, trace bool)
	End()
	// EmptyPools is much faster than the two collections that it replaces.
	EmptyPools()
	// Progress describes the turns of the current run so far, or else of the last one.
	Progress() (turns, fingerprint uint64)

	// NewProcess returns a process whose clock was right at the Unix time since, in nanoseconds.
	NewProcess(drift float64, since int64) any
	// Enter moves the calling goroutine to a process.
	Enter(process any) (previous any)
	// SetPaused and SetStall end the process's current stall. With turns of 0, no new one begins.
	SetPaused(process any, paused bool)
	SetStall(process any, turns int)

	// TrueNow returns the bubble's Unix time in nanoseconds, or 0 outside a bubble.
	TrueNow() int64
	// TrueDuration converts nanoseconds from the caller's clock to the bubble's.
	TrueDuration(local int64) int64
}

// Exact reports whether the test was built with the overlay.
func Exact() bool { return installed != nil }

func scheduler() control {
	if !Exact() {
		panic("replay: this test needs the overlay of Go's runtime; run it with make replay or make simulate")
	}
	return installed.(control)
}
