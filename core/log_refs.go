package core

import (
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// bucketShift sets the size of the buckets in which references to the log are counted: 16 entries,
// at most 4 MiB.
const bucketShift = 4

// liveness counts the references to content in the log, per bucket of entries. Like Locs, it is not
// replicated, and loading rebuilds it. Buckets entirely below the floor, the index before which
// contents were moved out of the log, are not counted.
type liveness struct {
	base    uint64 // the bucket number of buckets[0]
	buckets []bucket
	floor   uint64 // the content of entries below this index was moved out of the log
	// begun and ended list the added and removed references to content that was moved out of the log.
	// Dead letters and messages whose delay is over add such references.
	begun, ended []message.Loc
	watched      uint64 // the index below which those are listed; at least the floor
	added        uint64 // all references that were ever added
}

// bucket counts the references into a range of log entries.
type bucket struct {
	references int
	bytes      int64 // size of the referenced content, counted once per reference
}

func bucketOf(loc uint64) uint64 { return message.Loc(loc).Index() >> bucketShift }

func (l *liveness) add(loc uint64, size uint32) {
	l.added++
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
func (l *liveness) trim() {
	n := 0
	for n < len(l.buckets) && l.buckets[n].references == 0 {
		n++
	}
	l.shift(n)
}

func (l *liveness) shift(n int) {
	l.base += uint64(n)
	l.buckets = l.buckets[:copy(l.buckets, l.buckets[n:])]
}

func (l *liveness) remove(loc uint64, size uint32) {
	if message.Loc(loc).Index() < l.watched {
		l.ended = append(l.ended, message.Loc(loc))
	}
	if b := bucketOf(loc); b >= l.floor>>bucketShift {
		at := &l.buckets[b-l.base]
		at.references--
		at.bytes -= int64(size)
	}
}

func (l *liveness) addParts(parts []message.Part) {
	for i := range parts {
		l.add(uint64(parts[i].Loc), parts[i].Size)
	}
}

func (l *liveness) removeParts(parts []message.Part) {
	for i := range parts {
		l.remove(uint64(parts[i].Loc), parts[i].Size)
	}
}

// Live returns the number and total size of references to content in the entries from <= index <
// to. Ready messages, deliveries and parts of large messages count; a record in three queues counts
// three times. It is cheap because it uses buckets of 16 entries, so it may overcount at both ends,
// but never undercounts. Buckets entirely below the floor count as zero.
func (m *View) Live(from, to uint64) (references int, bytes int64) {
	l := &m.live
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

// Contents visits the message contents that the state refers to in a range of log entries, once per
// reference: a record that three queues hold is visited three times. Unlike Live it is exact, and
// takes time proportional to the state.
func (m *View) Contents(from, to uint64, visit func(loc message.Loc, size uint32)) {
	if from >= to {
		return
	}
	m.contents(func(loc message.Loc, size uint32) {
		if i := loc.Index(); from <= i && i < to {
			visit(loc, size)
		}
	})
}

func (m *View) contents(visit func(loc message.Loc, size uint32)) {
	m.contentsWith((*vhost).eachDelayed, visit)
}

// contentsWith is like contents, but has only the delayed messages that eachDelayed visits.
func (m *View) contentsWith(eachDelayed func(*vhost, func(*delayed)), visit func(loc message.Loc, size uint32)) {
	parts := func(list []message.Part) {
		for i := range list {
			visit(list[i].Loc, list[i].Size)
		}
	}
	for _, v := range m.vhosts {
		for q := range v.queues.all() {
			q.ready.each(func(r ready.Ref) { visit(message.Loc(r.Loc), r.Size) })
		}
		for _, x := range v.pendingPurges {
			x.list.Each(func(r ready.Ref) { visit(message.Loc(r.Loc), r.Size) })
		}
		eachDelayed(v, func(x *delayed) { x.visit(visit) })
		v.eachStored(func(x *storedMessage) { x.visit(visit) })
		v.eachDeferred(func(x *deferredCommand) { x.visit(visit) })
		if v.pulls != nil {
			v.pulls.visit(visit)
		}
		for _, t := range v.contents.list {
			parts(t.Parts)
		}
	}
	m.sessions.each(func(s *session) {
		for _, p := range s.transcript.allPages() {
			parts(p.Contents)
		}
		for _, h := range s.channels {
			h.flight.Each(func(_ uint64, r *ledger.Record) { visit(message.Loc(r.Loc), r.Size) })
			parts(h.Parts)
			for i := range h.Pending {
				h.Pending[i].visit(visit)
			}
		}
	})
}

// SetFloor says that the content of entries below index was moved out of the log: from now on each
// reference to it that begins or ends is kept for TakeReferences. The floor never goes down.
func (m *Machine) SetFloor(index uint64) {
	l := &m.live
	if index <= l.floor {
		return
	}
	l.floor = index
	l.watched = max(l.watched, index)
	if b := index >> bucketShift; b > l.base {
		l.shift(int(min(b-l.base, uint64(len(l.buckets)))))
	}
}

// WatchReferences makes TakeReferences cover the entries below an index, while their content is being
// moved out of the log. Unlike SetFloor, a later call can undo it.
func (m *Machine) WatchReferences(below uint64) { m.live.watched = max(below, m.live.floor) }

// ReferencesAdded returns how many references to content this replica has loaded or added.
func (m *Machine) ReferencesAdded() uint64 { return m.live.added }

// TakeReferences reports the references to evacuated content that were added and removed since the
// last call. Additions come first, so that a content that passes from one message to another never
// appears unreferenced.
func (m *Machine) TakeReferences(begun, ended func(message.Loc)) {
	for _, loc := range m.live.begun {
		begun(loc)
	}
	for _, loc := range m.live.ended {
		ended(loc)
	}
	m.live.begun = m.live.begun[:0]
	m.live.ended = m.live.ended[:0]
}
