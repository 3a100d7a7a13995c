package streams

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/internal/atrest"
)

// A node may lack messages that its streams have: it has come by a snapshot, which carries no
// files, or a file is damaged or gone. Another node has them. Who fetches them asks Lacking, has
// the other node Copy them, and hands them to Fill, which makes a file of them; or says Lost.

// ErrLost says that no node has what a reader wants.
var ErrLost = errors.New("messages of a stream are lost")

// Lack is a run of messages that this node has not.
type Lack struct {
	Stream   uint64
	From, To uint64 // offsets of the first, and behind the last
	Wanted   bool   // a reader waits for the first
}

// gap is one as its stream knows it.
type gap struct {
	from, to uint64
	wanted   bool
	lost     bool // nobody had it when it was asked for last
}

// Expect says which messages a stream has, in runs from an offset up to another one, while nothing
// is written: what there is no file for is lacking.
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

// Retain ends all streams but those.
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

// Lacking lists what there is to fetch, what readers wait for first, and then the newest of each
// stream first.
func (s *Set) Lacking() []Lack { return s.gaps(func(l gap) bool { return l.wanted || !l.lost }) }

// Nowhere lists what nobody had when it was asked for last.
func (s *Set) Nowhere() []Lack { return s.gaps(func(l gap) bool { return l.lost }) }

// Missing is Lacking with what nobody had when it was asked for last.
func (s *Set) Missing() []Lack { return s.gaps(func(gap) bool { return true }) }

func (s *Set) gaps(counts func(gap) bool) (list []Lack) {
	s.mu.Lock()
	streams := make([]*Stream, 0, len(s.streams))
	for _, x := range s.streams {
		streams = append(streams, x)
	}
	s.mu.Unlock()
	for _, x := range streams {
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

// gapBefore answers the first run of lacking messages behind an offset that begins before another
// one. The stream is locked.
func (x *Stream) gapBefore(offset, end uint64) *gap {
	for i := range x.gaps {
		if l := &x.gaps[i]; offset < l.to && l.from < end {
			return l
		}
	}
	return nil
}

// gapOf answers the run of messages around one that are lacking. The stream is locked.
func (x *Stream) gapOf(offset uint64) *gap {
	for i := range x.gaps {
		if l := &x.gaps[i]; l.from <= offset && offset < l.to {
			return l
		}
	}
	return nil
}

// want takes note that a reader waits for a message that is lacking. It is an error once nobody has
// it.
func (x *Stream) want(r *Reader, l *gap) error {
	if x.set.wanted == nil || l.lost && r.asked {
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

// Lost says that nobody has the first message of a lack.
func (s *Set) Lost(l Lack) {
	x := s.Stream(l.Stream)
	x.mu.Lock()
	if at := x.gapOf(l.From); at != nil {
		at.lost = true
		at.wanted = false
	}
	x.mu.Unlock()
	x.wake()
}

// AskAgain has others asked once more for what nobody had: a node that was not there may be back.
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

// Fill takes messages that were lacking, as Copy has answered them, and puts them on disk.
func (s *Set) Fill(id uint64, blocks []byte) error {
	x := s.Stream(id)
	b, err := span(blocks)
	if err != nil {
		return err
	}
	x.mu.Lock()
	l := x.gapOf(b.first)
	if l == nil || b.next > l.to {
		x.mu.Unlock()
		return nil // it has gone meanwhile
	}
	at := slices.IndexFunc(x.files, func(f *file) bool { return f.first >= b.first })
	if at < 0 {
		at = len(x.files)
	}
	var f *file
	if at > 0 && x.files[at-1].next == b.first && x.files[at-1].bytes < x.set.fileBytes && (at < len(x.files) || x.files[at-1].filled) {
		f = x.files[at-1]
	} else {
		f = b.file()
		x.files = slices.Insert(x.files, at, f)
	}
	x.mu.Unlock()
	return x.put(f, blocks, &b)
}

// put writes what has come from another node behind what a file has, and puts it on disk.
func (x *Stream) put(f *file, blocks []byte, b *brought) error {
	x.mu.Lock()
	from := f.bytes
	x.mu.Unlock()
	err := x.write(f, blocks, from)
	switch {
	case errors.Is(err, atrest.ErrOverwrite) && from > 0:
		return x.putBehind(f, blocks, b)
	case errors.Is(err, atrest.ErrOverwrite): // an earlier file of that name
		if err = x.set.fs.Remove(x.path(f)); err == nil {
			err = x.write(f, blocks, from)
		}
	}
	if err != nil {
		return err
	}
	x.mu.Lock()
	if !slices.Contains(x.files, f) { // it was cut meanwhile, or has gone
		x.mu.Unlock()
		return nil
	}
	f.bytes = from + int64(len(blocks))
	f.next = b.next
	f.until = b.until
	f.changed = true
	x.filledUp(b.first, b.next)
	x.mu.Unlock()
	x.set.markSideChanged(x)
	x.wake()
	return nil
}

// putBehind is put into a new file after f, which encryption does not allow to be continued.
func (x *Stream) putBehind(f *file, blocks []byte, b *brought) error {
	next := b.file()
	x.mu.Lock()
	at := slices.Index(x.files, f)
	if at >= 0 {
		x.files = slices.Insert(x.files, at+1, next)
	}
	x.mu.Unlock()
	if at < 0 { // it was cut meanwhile, or has gone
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
		err = syncFolders(fs, x.folders())
	}
	return err
}

// filledUp takes messages out of what is lacking.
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

// brought is what a run of blocks has that has come from another node.
type brought struct {
	first, next  uint64
	since, until int64
}

// file is an empty one that begins with it.
func (b *brought) file() *file {
	return &file{first: b.first, next: b.first, since: b.since, until: b.since, filled: true}
}

// span answers what a run of blocks has, if they are whole and follow each other.
func span(blocks []byte) (b brought, err error) {
	for rest := blocks; len(rest) > 0; {
		h, ok := head{}, false
		if len(rest) >= headBytes {
			h, ok = readHead(rest)
		}
		if !ok || h.count == 0 || int(h.length) > len(rest)-headBytes ||
			!h.whole(rest[:headBytes+int(h.length)]) || b.next != 0 && h.first != b.next {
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

// markSideChanged has the next Collect look at a stream that another goroutine than the writer's
// has changed.
func (s *Set) markSideChanged(x *Stream) {
	s.sideMu.Lock()
	s.sideChanged = append(s.sideChanged, x)
	s.sideMu.Unlock()
}

// Copy answers messages of a stream for another node: from an offset on and up to another one,
// about so many bytes. newest asks for those that lie in one file with the last instead. There are
// none where this node lacks them too.
func (s *Set) Copy(id, from, to uint64, newest bool, limit int) ([]byte, error) {
	x := s.find(id)
	if x == nil || from >= to {
		return nil, nil
	}
	if newest {
		x.mu.Lock()
		for _, f := range x.files {
			if f.first < to && to <= f.next {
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
			continue // it was read on, or a block is of no interest
		}
		if r.first > next {
			return out, nil // some are gone in between
		}
		out = r.appendBlock(out, to)
	}
	return out, nil
}

// appendBlock appends what a reader is to have of the block at hand, up to an offset.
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
