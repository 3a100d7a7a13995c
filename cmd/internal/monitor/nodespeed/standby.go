package nodespeed

import "time"

const (
	// The standby is slow if confirms wait for farWait, or for addedWait longer than they used to.
	farWait   = 250 * time.Millisecond
	addedWait = 80 * time.Millisecond
	// With each sample, the usual wait may grow by this much, so that a standby at a new distance stops counting as slow.
	usualGrowth = 100 * time.Microsecond
)

// standby assesses the time for which confirms wait for the standby. Nothing is avoided for it, because only a weaker
// replication mode would be faster.
type standby struct {
	verdict
	usual sample // the shortest wait
}

func (v *standby) assess(s sample) Part {
	if s.taken {
		usual := s.sync
		if v.usual.taken {
			usual = min(usual, v.usual.sync+usualGrowth)
		}
		v.usual = sample{taken: true, sync: usual}
	}
	v.note(s)
	wait, measured := v.median()
	v.severe.step(measured && (wait >= farWait || wait >= v.usual.sync+addedWait))
	return Part{Measured: measured, Millis: wait.Milliseconds(), Slow: v.severe.on}
}
