package capacity

import (
	"cmp"
	"slices"
	"time"
)

// Growth is measured over shortWindow. A disk grows by whole files, so slow growth shows only over
// longWindow.
const (
	shortWindow = 3 * time.Minute
	longWindow  = time.Hour
)

type sample struct {
	at    time.Time
	bytes int64
}

// trend has the samples of a resource's use during longWindow, the oldest first.
type trend []sample

func (t *trend) add(s sample) { *t = append(t.since(s.at.Add(-longWindow)), s) }

func (t trend) since(from time.Time) trend {
	i, _ := slices.BinarySearchFunc(t, from, func(s sample, from time.Time) int { return s.at.Compare(from) })
	return t[i:]
}

// growth returns the steady growth in bytes per second, or false if it is not known yet.
func (t trend) growth() (rate float64, known bool) {
	last := t[len(t)-1]
	if last.at.Sub(t[0].at) < shortWindow {
		return 0, false
	}
	return cmp.Or(t.since(last.at.Add(-shortWindow)).steadyGrowth(), t.steadyGrowth()), true
}

// steadyGrowth compares the lowest samples of the trend's thirds, which leaves out garbage that comes
// and goes. It returns the smaller of the two rises, in bytes per second.
func (t trend) steadyGrowth() float64 {
	n := len(t) / 3
	if n == 0 {
		return 0
	}
	t = t[len(t)-3*n:]
	lowest := func(third int) int64 {
		return slices.MinFunc(t[third*n:][:n], func(a, b sample) int { return cmp.Compare(a.bytes, b.bytes) }).bytes
	}
	rise := min(lowest(1)-lowest(0), lowest(2)-lowest(1))
	if rise <= 0 {
		return 0
	}
	return float64(rise) / (t[2*n].at.Sub(t[0].at).Seconds() / 2)
}
