package streams

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/atrest"
)

// category is what file systems count our writes as.
const category = vfs.WriteCategoryUnspecified

// bufferBytes is how much is added before it goes into the file.
const bufferBytes = 1 << 20

// Stream is the files of one stream.
type Stream struct {
	set *Set
	id  uint64
	dir string

	// The writer's.
	buf       []byte // blocks; the last, from open on, is not complete while count > 0
	open      int
	head               // of that one
	next      uint64   // offset behind buf
	tail      vfs.File // of tailOf
	tailOf    *file
	made      bool       // the folder is there
	fresh     bool       // it has a new name, which is not on disk
	full      []vfs.File // that get nothing more, and are not on disk
	unwritten bool       // on Set.unwritten
	changed   bool       // on Set.changed

	mu      sync.Mutex // guards what follows
	files   []*file    // by offset
	gaps    []gap      // by offset
	dropped []uint64   // files that are to go, and are told
	rowless []uint64   // files that are gone, and are told; another may have the name by now
	over    bool
	waiting map[*Reader]func()
}

// file is a run of messages that lie in a file. Where it ends the next one begins, unless this node
// lacks some.
type file struct {
	first, next  uint64 // offsets of its first message, and behind its last
	bytes        int64
	since, until int64 // stamps of the first and the last
	changed      bool  // the rows do not have it as it is
	filled       bool  // it was fetched
	linked       bool  // others have it too
	marks        []mark
	marked       int64 // marks are there up to this place
}

// mark says where a block begins.
type mark struct {
	offset uint64
	at     int64
}

// markBytes is about how far marks are apart.
const markBytes = 256 << 10

func (x *Stream) path(f *file) string { return x.set.fs.PathJoin(x.dir, fmt.Sprintf("%020d", f.first)) }

// Room answers a buffer to which a message is to be appended: the one of an offset, that came at a
// time. begins says that a new file begins with it. Added takes the buffer back.
func (x *Stream) Room(offset uint64, stamp int64, begins bool) ([]byte, error) {
	if begins || x.count > 0 && offset != x.next || len(x.buf) >= bufferBytes {
		if err := x.flush(); err != nil {
			return nil, err
		}
	}
	if f := x.last(); begins || f == nil || len(x.buf) == 0 && f.next != offset {
		x.roll(offset, stamp)
	}
	if x.count > 0 && (stamp != x.stamp || len(x.buf)-x.open >= blockBytes) {
		x.complete()
	}
	if x.count == 0 {
		x.open = len(x.buf)
		x.head = head{first: offset, stamp: stamp}
		x.buf = append(x.buf, make([]byte, headBytes)...)
	}
	x.next = offset
	return append(x.buf, 0, 0, 0, 0), nil
}

// Added takes back what Room has given, with a message more.
func (x *Stream) Added(buf []byte) {
	binary.LittleEndian.PutUint32(buf[len(x.buf):], uint32(len(buf)-len(x.buf)-4))
	x.buf = buf
	x.count++
	x.next++
	if !x.unwritten {
		x.unwritten = true
		x.set.unwritten = append(x.set.unwritten, x)
	}
	x.change()
}

func (x *Stream) change() {
	if !x.changed {
		x.changed = true
		x.set.changed = append(x.set.changed, x)
	}
}

func (x *Stream) complete() {
	if x.count > 0 {
		seal(x.buf[x.open:], x.head)
		x.count = 0
	}
}

// last is the file that gets what is added, nil for none.
func (x *Stream) last() *file {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.files) == 0 {
		return nil
	}
	return x.files[len(x.files)-1]
}

// roll begins a file.
func (x *Stream) roll(offset uint64, stamp int64) {
	x.mu.Lock()
	x.files = append(x.files, &file{first: offset, next: offset, since: stamp, until: stamp})
	x.mu.Unlock()
	x.fresh = true
}

// fullMax bounds the files of all streams that wait for the next Collect: as many are open.
const fullMax = 64

// leaveTail has what was written to a file synced and closed by the next Collect, or at once where
// many wait for that.
func (x *Stream) leaveTail() error {
	f := x.tail
	if f == nil {
		return nil
	}
	x.tail = nil
	x.tailOf = nil
	if x.set.full >= fullMax {
		return errors.Join(f.SyncData(), f.Close())
	}
	x.set.full++
	x.full = append(x.full, f)
	return nil
}

// flush writes what was added to the newest file.
func (x *Stream) flush() error {
	x.complete()
	for len(x.buf) > 0 {
		h, _ := readHead(x.buf)
		f := x.last()
		x.mu.Lock()
		at, follows := f.bytes, f.next == h.first
		x.mu.Unlock()
		if !follows { // it was cut meanwhile
			x.roll(h.first, h.stamp)
			continue
		}
		if err := x.openTail(f); err != nil {
			return err
		}
		_, err := x.tail.WriteAt(x.buf, at)
		if err == nil {
			x.written(f, at, h.first)
		} else if errors.Is(err, atrest.ErrOverwrite) {
			err = x.leaveEncrypted(f, at, h)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", x.path(f), err)
		}
	}
	return nil
}

// leaveEncrypted makes the block with head h start a file, because f cannot be continued at that
// offset: an earlier process wrote it, or its encryption key is outdated.
func (x *Stream) leaveEncrypted(f *file, at int64, h head) error {
	if err := x.leaveTail(); err != nil {
		return err
	}
	if at > 0 {
		x.roll(h.first, h.stamp)
		return nil
	}
	return x.set.fs.Remove(x.path(f)) // an earlier file of that name
}

// written says that the buffer lies in a file at a place, unless that was cut while it was written.
func (x *Stream) written(f *file, at int64, first uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if f.next != first || f.bytes != at {
		return
	}
	f.mark(x.buf)
	f.bytes = at + int64(len(x.buf))
	f.next = x.next
	f.until = x.stamp
	f.changed = true
	if x.buf = x.buf[:0]; cap(x.buf) > 2*bufferBytes {
		x.buf = nil
	}
}

// mark takes note of where the blocks that are written behind the file lie, if it has come that
// far.
func (f *file) mark(b []byte) {
	if f.marked != f.bytes {
		return
	}
	for len(b) >= headBytes {
		h, _ := readHead(b)
		f.markAt(&h)
		b = b[headBytes+int(h.length):]
	}
}

// markAt takes note of the block at marked.
func (f *file) markAt(h *head) {
	if n := len(f.marks); n == 0 || f.marked-f.marks[n-1].at >= markBytes {
		f.marks = append(f.marks, mark{h.first, f.marked})
	}
	f.marked += headBytes + int64(h.length)
}

func (x *Stream) openTail(f *file) (err error) {
	if x.tailOf == f {
		return nil
	}
	if err = x.leaveTail(); err != nil {
		return err
	}
	if !x.made {
		if err = x.set.fs.MkdirAll(x.dir, 0o777); err != nil {
			return err
		}
		x.made = true
	}
	if f.linked {
		if err = x.own(f); err != nil {
			return err
		}
	}
	if x.tail, err = x.set.fs.OpenReadWrite(x.path(f), category, atrest.NoRewrite); err == nil {
		x.tailOf = f
	}
	return err
}

// own makes of a file that others have too one of our own, as far as it counts.
func (x *Stream) own(f *file) error {
	fs, name := x.set.fs, x.path(f)
	part := name + ".part"
	in, err := fs.Open(name)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := fs.Create(part, category)
	if err != nil {
		return err
	}
	_, err = io.CopyN(out, in, f.bytes)
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}
	f.linked = false
	return fs.Rename(part, name)
}

// KeepFrom lets go of the files that have only messages before an offset, at the next Collect.
func (x *Stream) KeepFrom(offset uint64) error {
	if err := x.flush(); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	n := 0
	for n < len(x.files) && x.files[n].next <= offset {
		x.drop(x.files[n])
		n++
	}
	if len(x.gaps) > 0 {
		x.filledUp(0, offset)
	}
	if n == 0 {
		return nil
	}
	all := n == len(x.files)
	x.files = slices.Delete(x.files, 0, n)
	x.change()
	if all {
		return x.leaveTail()
	}
	return nil
}

func (x *Stream) drop(f *file) { x.dropped = append(x.dropped, f.first) }

// collect is Set.Collect for one stream.
func (x *Stream) collect(u *Unsaved, put func(key, value []byte), del func(key []byte)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.over {
		for _, f := range x.files {
			x.drop(f)
		}
		x.files = nil
	}
	key := binary.BigEndian.AppendUint64(make([]byte, 0, 16), x.id)
	for _, first := range x.dropped {
		del(binary.BigEndian.AppendUint64(key, first))
		u.gone = append(u.gone, x.path(&file{first: first}))
	}
	for _, first := range x.rowless {
		del(binary.BigEndian.AppendUint64(key, first))
	}
	for _, f := range x.files {
		if !f.changed {
			continue
		}
		value := append(make([]byte, 0, rowBytes), version)
		for _, n := range []uint64{f.next, uint64(f.bytes), uint64(f.since), uint64(f.until)} {
			value = binary.BigEndian.AppendUint64(value, n)
		}
		put(binary.BigEndian.AppendUint64(key, f.first), value)
		f.changed = false
	}
	u.files = append(u.files, x.full...)
	if x.tail != nil {
		u.files = append(u.files, x.tail)
		x.tail = nil
		x.tailOf = nil
	}
	if len(x.buf) == 0 {
		x.buf = nil // a burst's room would be kept for good, by each stream
	}
	if x.full, x.dropped, x.rowless = nil, nil, nil; x.fresh {
		x.fresh = false
		u.folders = append(u.folders, x.folders()...)
	}
}

// folders are the stream's own, those above it that may be new, and the one that has them.
func (x *Stream) folders() []string {
	group := x.set.dir
	all := x.set.fs.PathDir(group)
	return []string{x.dir, group, all, x.set.fs.PathDir(all)}
}

// wake calls who waits for more.
func (x *Stream) wake() {
	x.mu.Lock()
	waiting := x.waiting
	x.waiting = nil
	x.mu.Unlock()
	for _, call := range waiting {
		call()
	}
}
