package streams

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/internal/atrest"
)

// Stream messages can be missing on a node, because it was filled from a snapshot, which carries no
// files, or because a file is damaged or lost. The fetcher lists the gaps with Lacking, calls Copy
// on another node, and passes the result to Fill. If no node has the messages, it calls Lost.

// ErrLost means that no node has the messages that a reader needs next.
var ErrLost = errors.New("messages of a stream are lost")

// Lack is a range of stream messages that are missing on this node.
type Lack struct {
	Stream   uint64
	From, To uint64 // the missing offsets are From <= offset < To
	Wanted   bool   // a reader is waiting for the message at From
}

// gap is a range of a stream's offsets whose messages are missing on this node.
type gap struct {
	from, to uint64
	wanted   bool
	lost     bool // no node had the messages at the last attempt to fetch them
}

// Expect sets the ranges of offsets that a stream should have. Those that no file covers become
// gaps. It must not run concurrently with writes.
func (s *Set) Expect(id uint64, runs [][2]uint64) error {
	x := s.Stream(id)
	if err := x.KeepFrom(runs[0][0]); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.gaps = nil
	for _, run := range runs {
		at, end := run[0], run[1]
		for _, f := range x.files {
			if f.next <= at || f.first >= end {
				continue
			}
			if at < f.first {
				x.gaps = append(x.gaps, gap{from: at, to: f.first})
			}
			at = f.next
		}
		if at < end {
			x.gaps = append(x.gaps, gap{from: at, to: end})
		}
	}
	return nil
}

// Retain deletes the streams for which has returns false.
func (s *Set) Retain(has func(id uint64) bool) {
	s.mu.Lock()
	var over []uint64
	for id := range s.streams {
		if !has(id) {
			over = append(over, id)
		}
	}
	s.mu.Unlock()
	slices.Sort(over)
	for _, id := range over {
		s.End(id)
	}
}

// Lacking returns the gaps to fetch: first those that readers wait for, then each stream's others,
// newest first.
func (s *Set) Lacking() []Lack { return s.gaps(func(l gap) bool { return l.wanted || !l.lost }) }

// Nowhere returns the gaps that no node could fill at the last attempt.
func (s *Set) Nowhere() []Lack { return s.gaps(func(l gap) bool { return l.lost }) }

// Missing returns all gaps, including those that no node could fill.
func (s *Set) Missing() []Lack { return s.gaps(func(gap) bool { return true }) }

func (s *Set) gaps(counts func(gap) bool) (list []Lack) {
	for _, x := range s.all() {
		x.mu.Lock()
		for _, l := range slices.Backward(x.gaps) {
			if counts(l) {
				list = append(list, Lack{x.id, l.from, l.to, l.wanted})
			}
		}
		x.mu.Unlock()
	}
	slices.SortStableFunc(list, func(a, b Lack) int {
		switch {
		case a.Wanted == b.Wanted:
			return cmp.Compare(a.Stream, b.Stream)
		case a.Wanted:
			return -1
		}
		return 1
	})
	return list
}

// gapBefore returns the first gap that overlaps the range from offset to end, or nil. The caller
// holds x.mu.
func (x *Stream) gapBefore(offset, end uint64) *gap {
	for i := range x.gaps {
		if l := &x.gaps[i]; offset < l.to && l.from < end {
			return l
		}
	}
	return nil
}

// gapOf returns the gap that contains offset, or nil. The caller holds x.mu.
func (x *Stream) gapOf(offset uint64) *gap {
	for i := range x.gaps {
		if l := &x.gaps[i]; l.from <= offset && offset < l.to {
			return l
		}
	}
	return nil
}

// want requests a fetch of the missing message that a reader waits for. It returns ErrLost if no
// node has the message.
func (x *Stream) want(r *Reader, l *gap) error {
	if x.set.wanted == nil || (l.lost && r.asked) {
		return fmt.Errorf("%w: %d to %d, in %s", ErrLost, l.from, l.to-1, x.dir)
	}
	if l.from < r.next {
		rest := gap{from: r.next, to: l.to}
		l.to = r.next
		x.gaps = slices.Insert(x.gaps, slices.IndexFunc(x.gaps, func(o gap) bool { return o.from == l.from })+1, rest)
		l = x.gapOf(r.next)
	}
	r.asked = true
	l.wanted = true
	l.lost = false
	x.set.wanted()
	return nil
}

// Lost records that no node has the first message of a gap, and wakes the readers.
func (s *Set) Lost(l Lack) {
	x := s.Stream(l.Stream)
	x.mu.Lock()
	if at := x.gapOf(l.From); at != nil {
		s.damage.Lost(x.dir)
		at.lost = true
		at.wanted = false
	}
	x.mu.Unlock()
	x.wake()
}

// AskAgain allows another fetch of the messages that no node had, because an unreachable node may
// have returned.
func (s *Set) AskAgain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.streams {
		x.mu.Lock()
		for i := range x.gaps {
			x.gaps[i].lost = false
		}
		x.mu.Unlock()
	}
}

// Fill writes missing messages, as another node's Copy returned them, and syncs them.
func (s *Set) Fill(id uint64, blocks []byte) error {
	x := s.Stream(id)
	b, err := span(blocks)
	if err != nil {
		return err
	}
	x.mu.Lock()
	l := x.gapOf(b.first)
	for l != nil && l.to < b.next { // a reader may have split the gap
		l = x.gapOf(l.to)
	}
	if l == nil {
		x.mu.Unlock()
		return nil // the gap no longer exists
	}
	at := slices.IndexFunc(x.files, func(f *file) bool { return f.first >= b.first })
	if at < 0 {
		at = len(x.files)
	}
	var f *file
	extends := at > 0 && x.files[at-1].next == b.first && x.files[at-1].bytes < x.set.fileBytes
	// Extending a file that is absent in part would overwrite that part.
	extends = extends && !slices.ContainsFunc(x.absent, startsAt(x.files[at-1].first))
	extends = extends && !x.files[at-1].linked && x.hasSize(x.files[at-1], x.files[at-1].bytes)
	if extends && (at < len(x.files) || x.files[at-1].filled) {
		f = x.files[at-1]
	} else {
		f = b.file()
		x.files = slices.Insert(x.files, at, f)
	}
	x.mu.Unlock()
	return x.put(f, blocks, &b)
}

// put appends blocks from another node to a file, and syncs it.
func (x *Stream) put(f *file, blocks []byte, b *brought) error {
	x.mu.Lock()
	from := f.bytes
	x.mu.Unlock()
	if from == 0 {
		if err := x.keepStray(f); err != nil {
			return err
		}
	}
	err := x.write(f, blocks, from)
	switch {
	case err != nil && from == 0:
		return errors.Join(err, x.removeUnfinished(f))
	case errors.Is(err, atrest.ErrOverwrite):
		return x.putAfter(f, blocks, b)
	}
	if err != nil {
		return err
	}
	x.mu.Lock()
	if !slices.Contains(x.files, f) { // the file was truncated or deleted meanwhile
		x.mu.Unlock()
		return nil
	}
	f.bytes = from + int64(len(blocks))
	f.next = b.next
	f.until = b.until
	f.changed = true
	x.filledUp(b.first, b.next)
	x.set.markSideChanged(x) // under the lock, so that a checkpoint that sees the gap closed has the row
	x.mu.Unlock()
	x.wake()
	return nil
}

// putAfter writes fetched blocks into a new file after f, because f's encryption does not allow
// appending to it.
func (x *Stream) putAfter(f *file, blocks []byte, b *brought) error {
	next := b.file()
	x.mu.Lock()
	at := slices.Index(x.files, f)
	if at >= 0 {
		x.files = slices.Insert(x.files, at+1, next)
	}
	x.mu.Unlock()
	if at < 0 { // the file was truncated or deleted meanwhile
		return nil
	}
	return x.put(next, blocks, b)
}

func (x *Stream) write(f *file, blocks []byte, at int64) error {
	fs := x.set.fs
	if err := fs.MkdirAll(x.dir, 0o777); err != nil {
		return err
	}
	to, err := fs.OpenReadWrite(x.path(f), category, atrest.NoRewrite)
	if err != nil {
		return err
	}
	_, err = to.WriteAt(blocks, at)
	if err == nil {
		err = to.SyncData()
	}
	err = errors.Join(err, to.Close())
	if at == 0 && err == nil {
		err = syncDirectories(fs, x.directories())
	}
	return err
}

// filledUp removes a range of offsets from the stream's gaps.
func (x *Stream) filledUp(from, to uint64) {
	var left []gap
	for _, l := range x.gaps {
		if from > l.from {
			left = append(left, gap{from: l.from, to: min(l.to, from), lost: l.lost})
		}
		if l.to > to {
			left = append(left, gap{from: max(l.from, to), to: l.to, wanted: l.wanted && l.from >= from, lost: l.lost})
		}
	}
	x.gaps = left
}

// brought is the range of offsets and timestamps in blocks received from another node.
type brought struct {
	first, next  uint64
	since, until int64
}

// file returns an empty file that starts at the first received message.
func (b *brought) file() *file {
	return &file{first: b.first, next: b.first, since: b.since, until: b.since, filled: true}
}

// span returns the range of offsets and timestamps in blocks. It fails unless they are intact and
// consecutive.
func span(blocks []byte) (b brought, err error) {
	for rest := blocks; len(rest) > 0; {
		h, ok := head{}, false
		if len(rest) >= headBytes {
			h, ok = readHead(rest)
		}
		fits := ok && h.count > 0 && int(h.length) <= len(rest)-headBytes
		follows := b.next == 0 || h.first == b.next
		if !fits || !follows || !h.whole(rest[:headBytes+int(h.length)]) {
			return b, fmt.Errorf("%w: the block received from another node is invalid", ErrDamaged)
		}
		if b.next == 0 {
			b.first = h.first
			b.since = h.stamp
		}
		b.next = h.first + uint64(h.count)
		b.until = h.stamp
		rest = rest[headBytes+int(h.length):]
	}
	return b, nil
}

// markSideChanged includes in the next checkpoint a stream that was changed outside the writer
// goroutine.
func (s *Set) markSideChanged(x *Stream) {
	s.sideMu.Lock()
	s.sideChanged = append(s.sideChanged, x)
	s.sideMu.Unlock()
}

// Copy returns about limit bytes of blocks with the messages from <= offset < to, for another node.
// With newest, it skips ahead to the last file that has any of them, and returns nothing only if all
// are missing here too. Otherwise it returns nothing if the first is missing.
func (s *Set) Copy(id, from, to uint64, newest bool, limit int) ([]byte, error) {
	x := s.find(id)
	if x == nil || from >= to {
		return nil, nil
	}
	if newest {
		x.mu.Lock()
		for _, f := range x.files {
			if f.first < to && f.first < f.next {
				from = max(from, f.first)
			}
		}
		x.mu.Unlock()
	}
	r := x.Read(from, 0)
	r.silent = true
	defer r.Close() //nolint:errcheck // it was only read
	var out []byte
	for next := from; next < to && len(out) < limit; next = r.next {
		more, err := r.nextBlock(false)
		if err != nil || !more {
			return out, err
		}
		if len(r.block) == 0 {
			continue // the reader only refilled its buffer or skipped a block
		}
		if r.first > next {
			return out, nil // the next messages are missing here
		}
		out = r.appendBlock(out, to)
	}
	return out, nil
}

// appendBlock appends the current block's unread messages below the offset to, encoded as a new
// block.
func (r *Reader) appendBlock(dst []byte, to uint64) []byte {
	start := len(dst)
	h := head{first: max(r.first, r.next), stamp: r.stamp}
	dst = append(dst, make([]byte, headBytes)...)
	for ; len(r.block) > 0 && r.first < to; r.first++ {
		record, rest, ok := take(r.block)
		if !ok || len(record) == 0 {
			break
		}
		if r.first >= h.first {
			dst = append(dst, r.block[:len(r.block)-len(rest)]...)
			h.count++
		}
		r.block = rest
	}
	r.block = nil
	r.next = h.first + uint64(h.count)
	if h.count == 0 {
		return dst[:start]
	}
	seal(dst[start:], h)
	return dst
}
