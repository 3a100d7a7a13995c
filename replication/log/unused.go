package log

import (
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/internal/atrest"
)

// IsFull reports whether the disk or a quota refuses a file of the given size in a log's directory.
// No process may have the log open.
func IsFull(fs vfs.FS, dir string, bytes int64) bool {
	l := &Log{o: Options{FS: fs, Dir: dir}}
	l.o.EnsureDefaults()
	l.spareNext = math.MaxUint32 // beyond the existing files
	s, err := l.makeSpare(bytes)
	if err == nil {
		l.deleteSpare(s)
	}
	return errors.Is(err, ErrFull)
}

// FreeUnused frees a log's preallocated space without writing: it deletes the spare files, and
// truncates each segment after its last record. No process may have the log open.
func FreeUnused(fs vfs.FS, dir string) error {
	found, err := list(fs, dir)
	if err != nil {
		return err
	}
	l := &Log{o: Options{FS: fs, Dir: dir}}
	// The newest segment says where the older ones end, so its name must survive a power cut.
	if l.dir, err = fs.OpenDir(dir); err != nil {
		return fmt.Errorf("log: directory %s: %w", dir, err)
	}
	if err := errors.Join(l.syncDir(), l.dir.Close()); err != nil {
		return err
	}
	if err := l.removeSpares(found.spares); err != nil || len(found.segments) == 0 {
		return err
	}
	l.marked = found.end
	ends, err := l.readEnds(found.segments[len(found.segments)-1])
	for _, id := range found.segments {
		if end, known := ends[id]; known {
			err = errors.Join(err, truncateFile(fs, l.segmentPath(id), end))
		}
	}
	return err
}

// readEnds returns the offset after the last record of each segment.
func (l *Log) readEnds(newest uint64) (map[uint64]int64, error) {
	s, err := openScanner(l.o.FS, l.segmentPath(newest), newest)
	if err != nil {
		return nil, err
	}
	s.tolerant = true // recovery keeps the records after damage
	tail, err := l.findEnd(s)
	var end int64
	if err == nil {
		end, err = s.endOfInvalid(tail)
	}
	if err := errors.Join(err, s.file.Close()); err != nil {
		return nil, err
	}
	ends := map[uint64]int64{}
	if !l.loss.End { // otherwise the rest of the file is the evidence of that loss
		ends[newest] = end
	}
	for _, sealed := range s.header.seals {
		if end, known := l.endAfterSeal(sealed); known {
			ends[sealed.id] = end
		}
	}
	return ends, nil
}

// endAfterSeal returns the offset after the last record of a sealed segment, unless the file is unreadable or has nothing to free.
// A segment that was sealed while half of it was missing has the only copy of the records after its seal.
func (l *Log) endAfterSeal(sealed seal) (end int64, known bool) {
	path := l.segmentPath(sealed.id)
	if info, err := l.o.FS.Stat(path); err != nil || info.Size() < sealed.end+headerBlock {
		return 0, false
	}
	s, err := openScanner(l.o.FS, path, sealed.id)
	if err != nil {
		return 0, false
	}
	defer s.file.Close()
	s.tolerant = true
	more := true
	for more && err == nil {
		end = s.offset
		if _, more, err = s.nextHeader(); !more && err == nil && end < sealed.end {
			return 0, false // the damage may hide later records, and may yet be undone
		}
	}
	return end, err == nil
}

// endOfInvalid returns the offset after the invalid record that follows a tail. Recovery takes a file
// that ends earlier for a damaged one.
func (s *scanner) endOfInvalid(t tail) (int64, error) {
	s.offset = t.end
	s.chain = t.endChain
	end := t.end + recordHeaderBytes
	if end > s.limit {
		return end, nil
	}
	head := make([]byte, recordHeaderBytes)
	err := s.read(head, t.end)
	h, ok := s.parseHead(head)
	if !ok {
		h, ok = s.correctHead(head)
	}
	if ok {
		end += int64(payloadBytes(int(h.size)))
	}
	return end, err
}

// truncateFile shortens a file to the given size, if that frees a block and the file system can do it.
func truncateFile(fs vfs.FS, path string, size int64) error {
	if encrypting, ok := fs.(*atrest.FS); ok {
		fs = encrypting.Unwrap()
		size += headerBlock // more than the encryption's header
	}
	if info, err := fs.Stat(path); err != nil || info.Size() < size+headerBlock {
		return err
	}
	f, err := fs.OpenReadWrite(path, category)
	if err != nil {
		return err
	}
	if t, ok := f.(interface{ Truncate(size int64) error }); ok {
		err = t.Truncate(size)
	} else if fd := f.Fd(); fd != vfs.InvalidFd {
		err = unix.Ftruncate(int(fd), size)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("log: freeing the unused part of %s: %w", path, err)
	}
	return nil
}
