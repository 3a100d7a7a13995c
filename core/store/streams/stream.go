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
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/discard"
)

// category is the label of this package's writes in Pebble's disk statistics.
const category = vfs.WriteCategoryUnspecified

// bufferBytes is the amount of buffered messages at which they are written to the file.
const bufferBytes = 1 << 20

// Stream is the files of one stream.
type Stream struct {
	set *Set
	id  uint64
	dir string

	// These fields belong to the writer goroutine.
	buf       []byte // unwritten blocks; the last starts at buf[open], and is incomplete while count > 0
	open      int
	head               // the header of the incomplete block
	next      uint64   // offset after the last buffered message
	tail      vfs.File // the open handle of the file tailOf
	tailOf    *file
	replayed  bool       // this process has begun the newest file, with a message from before its start
	fresh     bool       // the directory has a new file and needs a sync
	full      []vfs.File // finished files that still need a sync
	unwritten bool       // on Set.unwritten
	changed   bool       // on Set.changed

	mu          sync.Mutex // guards what follows
	files       []*file    // by offset
	from        uint64     // the first offset that is not removed; only the writer goroutine changes it
	gaps        []gap      // by offset
	absent      []*file    // the files that had messages of the gaps
	dropped     []removal  // the files to delete after the next checkpoint
	rowless     []uint64   // first offsets of deleted files whose rows remain; a new file may reuse the name
	over        bool
	searched    bool // FillFromUnlisted has run since the last loss
	searchedFor int  // the number of skipped messages at that time
	waiting     map[*Reader]func()
}

// file describes one file of a stream. Its offsets adjoin those of the next file, unless messages
// are missing on this node.
type file struct {
	first, next  uint64 // the file has the offsets first <= offset < next
	bytes        int64
	since, until int64 // timestamps of the first and the last message
	changed      bool  // the file's row is out of date
	filled       bool  // its messages were fetched from another node
	linked       bool  // it is a hard link shared with another store
	index
}

func (x *Stream) path(f *file) string { return x.set.fs.PathJoin(x.dir, fmt.Sprintf("%020d", f.first)) }

// Room returns a buffer to which the caller appends the message with this offset and timestamp, and
// which it then passes to Added. With begins, the message starts a new file.
func (x *Stream) Room(offset uint64, stamp int64, begins bool) ([]byte, error) {
	// A replay cannot know that a file of the same name is away. If that is put back, it must replace no new message.
	begins = begins || (x.replayed && stamp >= x.set.opened)
	if begins || (x.count > 0 && offset != x.next) || len(x.buf) >= bufferBytes {
		if err := x.flush(); err != nil {
			return nil, err
		}
	}
	if f := x.last(); begins || f == nil || (f.first < x.from && x.from <= offset) || (len(x.buf) == 0 && f.next != offset) {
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

// Added completes the write of a message. It takes the buffer that Room returned, with that message
// appended.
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

// last returns the stream's newest file, or nil.
func (x *Stream) last() *file {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.files) == 0 {
		return nil
	}
	return x.files[len(x.files)-1]
}

// roll starts a new file at offset.
func (x *Stream) roll(offset uint64, stamp int64) {
	x.mu.Lock()
	x.files = append(x.files, &file{first: offset, next: offset, since: stamp, until: stamp})
	x.mu.Unlock()
	x.fresh = true
	x.replayed = stamp < x.set.opened
}

// fullMax limits the finished files, of all streams, that stay open until the next checkpoint.
const fullMax = 64

// leaveTail stops writing to the open file. The file is synced and closed with the next checkpoint,
// or now if fullMax files are waiting.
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

// flush writes the buffered messages to the newest file.
func (x *Stream) flush() error {
	x.complete()
	for len(x.buf) > 0 {
		h, _ := readHead(x.buf)
		f := x.last()
		if f == nil { // a repair has removed the only file
			x.roll(h.first, h.stamp)
			continue
		}
		x.mu.Lock()
		at, follows := f.bytes, f.next == h.first
		x.mu.Unlock()
		if !follows { // a repair has truncated the file meanwhile
			x.roll(h.first, h.stamp)
			continue
		}
		if err := x.openTail(f); err != nil {
			if at > 0 && (isGone(err) || errors.Is(err, ErrDamaged) || damage.Classify(err) == damage.Denied) {
				x.roll(h.first, h.stamp) // one unreadable file must not stop the node
				continue
			}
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

// leaveEncrypted starts a new file for the block with header h, because the encrypted file f cannot
// be appended to: an earlier process wrote it, or its key is outdated.
func (x *Stream) leaveEncrypted(f *file, at int64, h head) error {
	if err := x.leaveTail(); err != nil {
		return err
	}
	if at > 0 {
		x.roll(h.first, h.stamp)
	}
	return nil
}

// written records that the buffer was written to f at position at, unless a repair truncated f
// meanwhile.
func (x *Stream) written(f *file, at int64, first uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if f.next != first || f.bytes != at {
		return
	}
	if f.marked == f.bytes {
		f.addBlocks(x.buf)
	}
	f.bytes = at + int64(len(x.buf))
	f.next = x.next
	f.until = x.stamp
	f.changed = true
	if x.buf = x.buf[:0]; cap(x.buf) > 2*bufferBytes {
		x.buf = nil
	}
}

func (x *Stream) openTail(f *file) (err error) {
	if x.tailOf == f {
		return nil
	}
	if err = x.leaveTail(); err != nil {
		return err
	}
	if err = x.prepareTail(f); err != nil {
		return err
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

// prepareTail frees the name of a new file, or checks that an older one has its bytes. A write would otherwise create a
// missing file with a hole, and the new messages would be lost when the real one is put back.
func (x *Stream) prepareTail(f *file) error {
	if written := x.lengthOf(f); written > 0 {
		info, err := x.set.fs.Stat(x.path(f))
		if err == nil && info.Size() < written {
			return ErrDamaged
		}
		return err
	}
	if err := x.set.fs.MkdirAll(x.dir, 0o777); err != nil {
		return err
	}
	if x.set.hasRoom != nil && x.set.hasRoom() { // the replay may be unable to read a message that the file has
		return x.keepStray(f)
	}
	return x.removeUnfinished(f)
}

func (x *Stream) lengthOf(f *file) int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return f.bytes
}

// own replaces a hard-linked file by a private copy of its first f.bytes bytes.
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
	_, err = io.CopyN(out, io.NewSectionReader(&tailCopy{from: in}, 0, f.bytes), f.bytes)
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}
	f.linked = false
	return discard.Replace(fs, name, part, f.bytes)
}

// KeepFrom drops the files whose messages are all before offset. They are deleted after the next
// checkpoint. A file with later messages too gets no more, and waits for Trim.
func (x *Stream) KeepFrom(offset uint64) error {
	if err := x.flush(); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.from = offset
	n := 0
	for n < len(x.files) && x.files[n].next <= offset {
		x.drop(x.files[n], discard.Consumed(x.files[n].next, offset))
		n++
	}
	if len(x.gaps) > 0 {
		x.filledUp(0, offset)
		x.change()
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

// drop deletes a file's row with the next checkpoint, and then the file. The evidence does not cover an
// absent part, so such a file stays. The caller holds x.mu.
func (x *Stream) drop(f *file, evidence discard.Evidence) {
	x.rowless = append(x.rowless, f.first)
	if !slices.ContainsFunc(x.absent, startsAt(f.first)) {
		x.dropped = append(x.dropped, removal{path: x.path(f), evidence: evidence})
	}
}

// collectRow reports a file's row if it has changed.
func (f *file) collectRow(key []byte, put func(key, value []byte)) {
	if !f.changed {
		return
	}
	value := append(make([]byte, 0, rowBytes), version)
	for _, n := range []uint64{f.next, uint64(f.bytes), uint64(f.since), uint64(f.until)} {
		value = binary.BigEndian.AppendUint64(value, n)
	}
	put(key, value)
	f.changed = false
}

// collect reports one stream's changed files as rows for a checkpoint.
func (x *Stream) collect(u *Unsaved, put func(key, value []byte), del func(key []byte)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.releaseAbsent()
	if x.over {
		for _, f := range x.files {
			x.drop(f, discard.Deleted())
		}
		x.files = nil
	}
	key := binary.BigEndian.AppendUint64(make([]byte, 0, 16), x.id)
	u.gone = append(u.gone, x.dropped...)
	for _, first := range x.rowless {
		del(binary.BigEndian.AppendUint64(key, first))
	}
	for _, f := range x.files {
		f.collectRow(binary.BigEndian.AppendUint64(key, f.first), put)
	}
	for _, f := range x.absent {
		f.collectRow(binary.BigEndian.AppendUint64(key, f.first|absentBit), put)
	}
	u.files = append(u.files, x.full...)
	if x.tail != nil {
		u.files = append(u.files, x.tail)
		x.tail = nil
		x.tailOf = nil
	}
	if len(x.buf) == 0 {
		x.buf = nil // otherwise each stream would keep the buffer of its largest burst
	}
	x.full, x.dropped, x.rowless = nil, nil, nil
	if x.fresh && !x.over { // a deleted stream may never have had its directory
		x.fresh = false
		u.directories = append(u.directories, x.directories()...)
	}
}

// directories returns the directories to sync after creating a file: the stream's own, and three
// levels of parents.
func (x *Stream) directories() []string {
	group := x.set.dir
	all := x.set.fs.PathDir(group)
	return []string{x.dir, group, all, x.set.fs.PathDir(all)}
}

// wake notifies the readers that wait for new messages.
func (x *Stream) wake() {
	x.mu.Lock()
	waiting := x.waiting
	x.waiting = nil
	x.mu.Unlock()
	for _, call := range waiting {
		call()
	}
}
