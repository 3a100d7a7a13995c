package nodespeed

import "time"

const (
	// The standby is slow if confirms wait for farWait, or for addedWait longer than they used to.
	farWait   = 250 * time.Millisecond
	addedWait = 50 * time.Millisecond
	// With each sample, the usual wait may grow by this much, so that a standby at a new distance stops counting as slow.
	usualGrowth = 100 * time.Microsecond
)

// standby assesses the time for which confirms wait for the standby. Nothing is avoided for it, because only a weaker
// replication mode would be faster.
type standby struct {
	verdict
	usual    sample        // the shortest wait
	previous time.Duration // the wait of the last step
}

func (v *standby) assess(s sample) Part {
	if s.taken {
		usual := s.wait
		if v.usual.taken {
			usual = min(usual, v.usual.wait+usualGrowth)
		}
		v.usual = sample{taken: true, wait: usual}
	}
	// A wait counts for two steps, because many quick confirms hide the stalls of a lossy link in a single one.
	v.note(sample{taken: s.taken, wait: max(s.wait, v.previous)})
	v.previous = s.wait
	wait, measured := v.median()
	v.severe.step(measured && (wait >= farWait || wait >= v.usual.wait+addedWait))
	return Part{Measured: measured, Millis: wait.Milliseconds(), Slow: v.severe.on}
}
