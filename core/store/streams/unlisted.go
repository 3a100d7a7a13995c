package streams

import (
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A stream's directory can have missing messages in bytes that no row lists: in a file from before a crash, or in one
// that was put back, under any name. Such bytes may also come from entries that never became durable, and whose offsets
// were used again. So consecutive blocks count only up to a message whose timestamp is known and matches.

// KeepReplaced makes a replay keep the files that it writes again until the next checkpoint, while hasRoom returns true.
func (s *Set) KeepReplaced(hasRoom func() bool) { s.hasRoom = hasRoom }

// FillFromUnlisted fills a stream's gaps from such bytes. stamps has the timestamps of skipped messages, by offset.
func (w *Filler) FillFromUnlisted(id uint64, stamps map[uint64]int64) error {
	x := w.set.find(id)
	if x == nil {
		return nil
	}
	known, listed := x.beginSearch(stamps)
	if len(known) == 0 {
		return nil
	}
	names, err := w.set.list(x.dir)
	slices.Sort(names)
	for _, name := range slices.Backward(names) { // a fill can rename only files that begin at or after its source
		path := w.set.fs.PathJoin(x.dir, name)
		if info, unknown := w.set.fs.Stat(path); unknown != nil || info.Size() != listed[path] {
			err = errors.Join(err, w.searchFile(id, path, known), w.Flush())
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.searched = x.searched && err == nil
	return err
}

// beginSearch returns the known timestamps by offset, and the listed sizes by path. Both are nil if nothing has changed.
func (x *Stream) beginSearch(stamps map[uint64]int64) (known map[uint64]int64, listed map[string]int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.searched && x.searchedFor == len(stamps) {
		return nil, nil
	}
	x.searched = true
	x.searchedFor = len(stamps)
	if len(stamps)+len(x.absent) == 0 {
		return nil, nil
	}
	listed = map[string]int64{}
	for _, f := range x.files {
		listed[x.path(f)] = f.bytes
	}
	known = x.knownStamps()
	maps.Copy(known, stamps)
	return known, listed
}

// knownStamps returns the recorded timestamps by offset. A file's first one takes precedence, because a repair
// leaves the last one too late. The caller holds x.mu.
func (x *Stream) knownStamps() map[uint64]int64 {
	known := map[uint64]int64{}
	for _, f := range slices.Concat(x.files, x.absent) {
		if f.next > f.first {
			known[f.next-1] = f.until
		}
	}
	for _, f := range x.files {
		if f.next > f.first {
			known[f.first] = f.since
		}
	}
	return known
}

func (w *Filler) searchFile(id uint64, path string, known map[uint64]int64) error {
	f, err := w.set.fs.Open(path)
	if isGone(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var from int64 // the first of the consecutive blocks that are not yet confirmed
	var next uint64
	for at := int64(0); at < info.Size() && err == nil; {
		h, payload := blockAt(f, at, info.Size())
		if payload == nil {
			at, err = nextIntact(f, at, info.Size())
			from = at
			continue
		}
		if h.first != next {
			from = at
		}
		at += headBytes + int64(h.length)
		next = h.first + uint64(h.count)
		if h.matches(known) {
			err = w.addBlocks(id, f, from, at)
			from = at
		}
	}
	return err
}

func (h *head) matches(known map[uint64]int64) bool {
	for i := range uint64(h.count) {
		if stamp, ok := known[h.first+i]; ok && (stamp == h.stamp || stamp == anyStamp) {
			return true
		}
	}
	return false
}

// blockAt reads a block. The payload is nil unless it is intact.
func blockAt(f vfs.File, at, end int64) (h head, payload []byte) {
	h, ok := headAt(f, at, end)
	if !ok {
		return h, nil
	}
	block := make([]byte, headBytes+int(h.length))
	if _, err := readAt(f, block, at); (err != nil && !errors.Is(err, io.EOF)) || !h.whole(block) {
		return h, nil
	}
	return h, block[headBytes:]
}

// nextIntact returns the position of the first intact block after a damaged one, or end.
func nextIntact(f vfs.File, at, end int64) (int64, error) {
	for place, err := range placesAfter(f, at, end) {
		if _, payload := blockAt(f, place, end); payload != nil || err != nil {
			return place, err
		}
	}
	return end, nil
}

func (w *Filler) addBlocks(id uint64, f vfs.File, at, end int64) (err error) {
	for at < end && err == nil {
		h, payload := blockAt(f, at, end)
		if payload == nil {
			return ErrDamaged
		}
		at += headBytes + int64(h.length)
		for offset := h.first; len(payload) > 0 && err == nil; offset++ {
			var record []byte
			if record, payload, _ = take(payload); len(record) > 0 {
				err = w.Add(id, offset, h.stamp, record)
			}
		}
	}
	return err
}
