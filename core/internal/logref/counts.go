package logref

import (
	"slices"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// bucketShift sets the size of the buckets in which references to the log are counted: 16 entries,
// at most 4 MiB.
const bucketShift = 4

// Counts counts the references to content in the log, per bucket of entries. Like Locs, it is not
// replicated, and loading rebuilds it. Buckets entirely below the floor, the index before which
// contents were moved out of the log, are not counted.
type Counts struct {
	base    uint64 // the bucket number of buckets[0]
	buckets []bucket
	floor   uint64 // the content of entries below this index was moved out of the log
	// begun and ended list the added and removed references to content that was moved out of the log.
	// Dead letters and messages whose delay is over add such references.
	begun, ended []message.Loc
	watched      uint64 // the index below which those are listed; at least the floor
	Added        uint64 // all references that were ever added
}

// bucket counts the references into a range of log entries.
type bucket struct {
	references int
	bytes      int64 // size of the referenced content, counted once per reference
}

func bucketOf(loc uint64) uint64 { return message.Loc(loc).Index() >> bucketShift }

// Add counts a reference to size bytes at a location.
func (l *Counts) Add(loc uint64, size uint32) {
	l.Added++
	if message.Loc(loc).Index() < l.watched {
		l.begun = append(l.begun, message.Loc(loc))
	}
	b := bucketOf(loc)
	if b < l.floor>>bucketShift {
		return
	}
	switch {
	case len(l.buckets) == 0:
		l.base = b
	case b < l.base: // only while loading, and after trim
		l.buckets = append(make([]bucket, l.base-b), l.buckets...)
		l.base = b
	}
	for b-l.base >= uint64(len(l.buckets)) {
		if len(l.buckets) == cap(l.buckets) {
			l.trim()
		}
		if len(l.buckets) == 0 {
			l.base = b
		}
		l.buckets = append(l.buckets, bucket{})
	}
	at := &l.buckets[b-l.base]
	at.references++
	at.bytes += int64(size)
}

// trim drops the counts for the oldest log entries while they are zero, so that the counted range
// advances with the log.
func (l *Counts) trim() {
	n := 0
	for n < len(l.buckets) && l.buckets[n].references == 0 {
		n++
	}
	l.shift(n)
}

func (l *Counts) shift(n int) {
	l.base += uint64(n)
	l.buckets = l.buckets[:copy(l.buckets, l.buckets[n:])]
}

// Remove removes a reference that Add has counted.
func (l *Counts) Remove(loc uint64, size uint32) {
	if message.Loc(loc).Index() < l.watched {
		l.ended = append(l.ended, message.Loc(loc))
	}
	if b := bucketOf(loc); b >= l.floor>>bucketShift {
		at := &l.buckets[b-l.base]
		at.references--
		at.bytes -= int64(size)
		if invariant.Enabled {
			invariant.Check(at.references >= 0 && at.bytes >= 0, "a reference to the log ends that was not counted")
		}
	}
}

// AddParts adds a reference to each part of a large body.
func (l *Counts) AddParts(parts []message.Part) {
	for i := range parts {
		l.Add(uint64(parts[i].Loc), parts[i].Size)
	}
}

// RemoveParts undoes AddParts.
func (l *Counts) RemoveParts(parts []message.Part) {
	for i := range parts {
		l.Remove(uint64(parts[i].Loc), parts[i].Size)
	}
}

// Between returns the number and total size of the references into the entries from <= index < to. It may
// overcount at both ends.
func (l *Counts) Between(from, to uint64) (references int, bytes int64) {
	if from >= to || len(l.buckets) == 0 {
		return 0, 0
	}
	first := max(from>>bucketShift, l.base)
	last := min((to-1)>>bucketShift, l.base+uint64(len(l.buckets))-1)
	for b := first; b <= last; b++ {
		at := l.buckets[b-l.base]
		references += at.references
		bytes += at.bytes
	}
	return references, bytes
}

// SetFloor stops counting the references below an index, and lists their changes instead. It never lowers the floor.
func (l *Counts) SetFloor(index uint64) {
	if index <= l.floor {
		return
	}
	l.floor = index
	l.watched = max(l.watched, index)
	if b := index >> bucketShift; b > l.base {
		l.shift(int(min(b-l.base, uint64(len(l.buckets)))))
	}
}

// Watch lists the changes of references below an index, until the next call.
func (l *Counts) Watch(below uint64) { l.watched = max(below, l.floor) }

// TakeChanges reports and forgets the listed changes, the additions first.
func (l *Counts) TakeChanges(begun, ended func(message.Loc)) {
	for _, loc := range l.begun {
		begun(loc)
	}
	for _, loc := range l.ended {
		ended(loc)
	}
	l.begun = l.begun[:0]
	l.ended = l.ended[:0]
}

// Matches reports whether the counts are those of the references that each visits. It is for audits.
func (l *Counts) Matches(each func(visit func(loc message.Loc, size uint32))) bool {
	counted, inRange := make([]bucket, len(l.buckets)), true
	each(func(loc message.Loc, size uint32) {
		switch b := bucketOf(uint64(loc)); {
		case b < l.floor>>bucketShift:
		case b < l.base || b-l.base >= uint64(len(counted)):
			inRange = false
		default:
			counted[b-l.base].references++
			counted[b-l.base].bytes += int64(size)
		}
	})
	return inRange && slices.Equal(counted, l.buckets)
}
