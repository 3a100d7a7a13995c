package streams

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/internal/discard"
)

// A file that is missing, too short or damaged may return intact. A second row therefore records which
// messages it had, until the stream lacks none of them. Each start reads such a file again.

// absentBit marks the offset in the key of that row. Older releases find no file of that name, and delete the row.
const absentBit = 1 << 63

func (f *file) span() discard.Span { return discard.Span{From: f.first, To: f.next} }

// recordAbsent records that f had the messages before next. The caller holds x.mu.
func (x *Stream) recordAbsent(f *file, next uint64) {
	i := slices.IndexFunc(x.absent, startsAt(f.first))
	if i < 0 {
		i = len(x.absent)
		x.absent = append(x.absent, &file{first: f.first, since: f.since})
	}
	if next > x.absent[i].next {
		x.absent[i].next = next
		x.absent[i].until = f.until
	}
	x.absent[i].changed = true
	x.searched = false
}

// missing returns the stream's gaps. The caller holds x.mu.
func (x *Stream) missing() (spans []discard.Span) {
	for _, l := range x.gaps {
		spans = append(spans, discard.Span{From: l.from, To: l.to})
	}
	return spans
}

// releaseAbsent forgets the absent files of which no message is missing any more. The caller holds x.mu.
func (x *Stream) releaseAbsent() {
	x.absent = slices.DeleteFunc(x.absent, func(f *file) bool {
		if !x.over && slices.ContainsFunc(x.missing(), f.span().Overlaps) {
			return false
		}
		x.rowless = append(x.rowless, f.first|absentBit)
		x.set.addStray(x.id, x.path(f), f.span())
		return true
	})
}

// isStartOf reports whether f fits the record of an absent file. Blocks do not name their stream, so only the timestamps
// keep another stream's file from being delivered. After a repair, the recorded last one is only an upper bound.
func (f *file) isStartOf(absent *file) bool {
	return f.since == absent.since && (f.next < absent.next || (f.next == absent.next && f.until <= absent.until))
}

// adopt takes back the messages of an absent file that can be read again. Any bytes after the recorded
// messages are ignored, because the entries that wrote them may never have become durable.
func (x *Stream) adopt(absent *file) {
	end := absent.next
	for _, f := range x.files {
		if f.next >= absent.next {
			end = min(end, f.first)
		}
	}
	back := x.readIntact(absent.first, end)
	covers := func(f *file) bool { return f.first <= back.first && back.next <= f.next }
	if back.bytes == 0 || !back.isStartOf(absent) || slices.ContainsFunc(x.files, covers) {
		return
	}
	// Fetched files give way. Otherwise the repair of one file could need the name of another.
	files := []*file{back}
	for _, f := range x.files {
		switch {
		case back.first <= f.first && f.next <= back.next:
			x.rowless = append(x.rowless, f.first)
			continue
		case f.first < back.first && back.first < f.next:
			if start := x.readIntact(f.first, back.first); start.next >= back.first {
				f = start
			}
		}
		files = append(files, f)
	}
	slices.SortFunc(files, func(a, b *file) int { return cmp.Compare(a.first, b.first) })
	x.files = files
}

// readIntact describes the intact blocks at the start of a file, as far as they begin before the offset end.
// An error only shortens the result, and the next start tries again.
func (x *Stream) readIntact(first, end uint64) *file {
	return x.extendIntact(&file{first: first, next: first, changed: true, linked: x.set.linked}, end)
}

// extendIntact is readIntact from the end of f, which it changes and returns.
func (x *Stream) extendIntact(f *file, end uint64) *file {
	from, err := x.set.fs.Open(x.path(f))
	if err != nil {
		return f
	}
	defer from.Close()
	info, err := from.Stat()
	if err != nil {
		return f
	}
	for f.next < end {
		h, payload := blockAt(from, f.bytes, info.Size())
		if payload == nil || h.first != f.next || hasEmptyMessage(payload) {
			break
		}
		if f.bytes == 0 {
			f.since = h.stamp
		}
		f.until = h.stamp
		f.next += uint64(h.count)
		f.bytes += headBytes + int64(h.length)
	}
	return f
}

// ReadAgain closes each gap that its own file can fill completely, as after a passing failure of the disk. It must
// not run together with Fill.
func (s *Set) ReadAgain() {
	s.repairing.Lock()
	defer s.repairing.Unlock()
	for _, l := range s.Missing() {
		if x := s.find(l.Stream); x != nil {
			x.readAgain(l.From)
		}
	}
}

func (x *Stream) readAgain(from uint64) {
	x.mu.Lock()
	back, absent := x.fileBeforeGap(from)
	x.mu.Unlock()
	if back == nil || x.extendIntact(back, absent.next).next != absent.next || !back.isStartOf(&absent) {
		return
	}
	x.mu.Lock()
	defer x.wake()
	defer x.mu.Unlock()
	if still, _ := x.fileBeforeGap(from); still == nil { // retention may have dropped the messages
		return
	}
	x.files = append(slices.DeleteFunc(x.files, startsAt(back.first)), back)
	slices.SortFunc(x.files, func(a, b *file) int { return cmp.Compare(a.first, b.first) })
	x.filledUp(from, absent.next)
	x.set.markSideChanged(x)
}

// fileBeforeGap returns a copy of the description of the absent file whose intact part ends at from, and the record of its
// absent part. It returns nil if another file has some of that part. The caller holds x.mu.
func (x *Stream) fileBeforeGap(from uint64) (back *file, absent file) {
	i := slices.IndexFunc(x.absent, func(f *file) bool { return f.first <= from && from < f.next })
	if i < 0 || x.over || x.gapOf(from) == nil {
		return nil, absent
	}
	absent = *x.absent[i]
	back = &file{first: absent.first, next: absent.first, linked: x.set.linked}
	if i := slices.IndexFunc(x.files, startsAt(absent.first)); i >= 0 {
		back = x.files[i].clone()
	}
	back.changed = true
	if back.next != from || slices.ContainsFunc(x.files, func(f *file) bool { return from <= f.first && f.first < absent.next }) {
		return nil, absent
	}
	return back, absent
}
