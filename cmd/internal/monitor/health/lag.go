package health

import (
	"slices"
	"time"
)

// Lag is how far a standby is behind a node of its primary.
type Lag struct {
	Entries uint64
	Age     time.Duration // the age of the oldest entry that the standby is missing
}

// Progress records when a primary's node had applied which entries of one group, so that the
// position of a standby can be converted to a lag. The zero value is empty.
type Progress []mark

type mark struct {
	index uint64
	at    time.Time // when index was first seen applied
}

// marksMax limits the samples of log index and time that are kept to compute a standby's lag.
// Beyond it, every second sample is dropped.
const marksMax = 256

// With returns p with a new sample: at the time now, the log was applied up to the index applied.
// It drops the samples up to the index reached, which every standby has.
func (p Progress) With(now time.Time, applied, reached uint64) Progress {
	p = slices.DeleteFunc(slices.Clone(p), func(m mark) bool { return m.index <= reached })
	if applied > reached && (len(p) == 0 || applied > p[len(p)-1].index) {
		p = append(p, mark{applied, now})
	}
	if len(p) <= marksMax {
		return p
	}
	var half Progress
	for pair := range slices.Chunk(p, 2) { // keep the later index and the earlier time, so that lag is never understated
		half = append(half, mark{pair[len(pair)-1].index, pair[0].at})
	}
	return half
}

// Behind returns the lag of a standby that has the entries up to position.
func (p Progress) Behind(now time.Time, position uint64) Lag {
	i := slices.IndexFunc(p, func(m mark) bool { return m.index > position })
	if i < 0 {
		return Lag{}
	}
	return Lag{Entries: p[len(p)-1].index - position, Age: now.Sub(p[i].at)}
}
