package replay

import "time"

// Process is a simulated process: the goroutines that descend from the calls of Do, and their
// timers. Without the overlay, only Do and Resume may be called.
type Process struct{ state any }

// NewProcess returns a process whose clock was right at the time since, and gains the fraction
// drift of the time that passes. Without the overlay, drift must be 0.
func NewProcess(drift float64, since time.Time) *Process {
	if !Exact() && drift == 0 {
		return &Process{}
	}
	return &Process{scheduler().NewProcess(drift, since.UnixNano())}
}

// Do calls f as a part of the process.
func (p *Process) Do(f func()) {
	if Exact() {
		previous := scheduler().Enter(p.state)
		defer scheduler().Enter(previous)
	}
	f()
}

// Pause stops all goroutines of the process until Resume, as SIGSTOP does. Its clock keeps running.
func (p *Process) Pause() { scheduler().SetPaused(p.state, true) }

// Resume ends a pause, if there is one.
func (p *Process) Resume() {
	if Exact() {
		scheduler().SetPaused(p.state, false)
	}
}

// Stall stops one goroutine: the one that would get the process's n-th next turn, counted from 1.
// Stall returns after the given time, and that goroutine then continues.
func (p *Process) Stall(n int, duration time.Duration) {
	scheduler().SetStall(p.state, n)
	time.Sleep(duration)
	scheduler().SetStall(p.state, 0)
}

// TrueNow is like time.Now, but does not drift with the caller's process.
func TrueNow() time.Time {
	if Exact() {
		if now := scheduler().TrueNow(); now != 0 {
			return time.Unix(0, now)
		}
	}
	return time.Now()
}

// TrueTime returns the value of TrueNow at which the caller's clock reaches local. The zero time
// stays zero.
func TrueTime(local time.Time) time.Time {
	if !Exact() || local.IsZero() {
		return local
	}
	return TrueNow().Add(time.Duration(scheduler().TrueDuration(int64(time.Until(local)))))
}
