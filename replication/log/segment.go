package log

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/internal/discard"
	"github.com/understudy-mq/understudy/replication/durable"
)

const (
	segmentSuffix = ".seg"
	spareSuffix   = ".spare"
	lockName      = "LOCK"
	sparesMax     = 2 // files kept for reuse; the last one is the reserve for a full disk
	surplusMax    = 4 // additional spare files kept under heavy writing
	category      = vfs.DiskWriteCategory("understudy-log")
)

// segment is one file of the log.
type segment struct {
	id     uint64
	header *header
	ranges map[uint64]GroupRange // guarded by Log.segmentsMu
	end    int64                 // the offset after the last record; guarded by Log.segmentsMu
	chain  uint32                // the CRC of the last record, once the segment is sealed
	sealed bool                  // guarded by Log.segmentsMu
	size   int64                 // the file's size when it was created or recovered
	own    bool                  // this process created the file for appends, so it may be recycled

	recycled bool        // the file was another segment before
	leaving  atomic.Bool // Seal ends the segment before it is full

	damaged    atomic.Bool
	incomplete bool // recovery has assigned missing entries to the segment
	unlisted   bool // no header lists the segment, which only supplies missing entries
	adopted    bool // the segment has entries that no header covers

	retired atomic.Bool
	groups  []GroupRange // replaces ranges in a retired segment; guarded by Log.segmentsMu

	readers sync.RWMutex // held for reading during reads, for writing to close
	file    vfs.File     // nil once dropped, and at times while retired
}

// note widens the range of entries that the segment holds.
func (s *segment) note(group, index uint64) {
	r, ok := s.ranges[group]
	if !ok {
		r = GroupRange{Group: group, First: index, Last: index}
	}
	r.First = min(r.First, index)
	r.Last = max(r.Last, index)
	s.ranges[group] = r
}

func (s *segment) info() SegmentInfo {
	out := SegmentInfo{ID: s.id, Bytes: s.end, Sealed: s.sealed, Groups: s.groups}
	if len(s.ranges) == 0 {
		return out
	}
	for _, r := range s.ranges {
		out.Groups = append(out.Groups, r)
	}
	slices.SortFunc(out.Groups, func(a, b GroupRange) int { return int(int64(a.Group) - int64(b.Group)) })
	return out
}

func segmentName(id uint64) string { return fmt.Sprintf("%016d%s", id, segmentSuffix) }

// parseName returns the number in a file name that ends in suffix.
func parseName(name, suffix string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok {
		return 0, false
	}
	id, err := strconv.ParseUint(digits, 10, 64)
	return id, err == nil
}

func (l *Log) path(name string) string      { return l.o.FS.PathJoin(l.o.Dir, name) }
func (l *Log) segmentPath(id uint64) string { return l.path(segmentName(id)) }
func (l *Log) sparePath(number uint64) string {
	return l.path(fmt.Sprintf("%016d%s", number, spareSuffix))
}

// segment returns the segment with the given id, or nil if it was dropped.
func (l *Log) segment(id uint64) *segment {
	l.segmentsMu.RLock()
	defer l.segmentsMu.RUnlock()
	i, ok := slices.BinarySearchFunc(l.segments, id, func(s *segment, id uint64) int { return int(int64(s.id) - int64(id)) })
	if !ok {
		return nil
	}
	return l.segments[i]
}

// Segments lists the segments, oldest first. The caller must not change their Groups.
func (l *Log) Segments() []SegmentInfo { return l.SegmentsAfter(0) }

// SegmentsAfter is Segments without those up to the given id.
func (l *Log) SegmentsAfter(id uint64) (out []SegmentInfo) {
	l.segmentsMu.RLock()
	defer l.segmentsMu.RUnlock()
	for _, s := range l.segments {
		if s.id > id {
			out = append(out, s.info())
		}
	}
	return out
}

func (l *Log) syncDir() error {
	if err := l.dir.Sync(); err != nil {
		return fmt.Errorf("log: fsync of directory %s: %w", l.o.Dir, durable.OfSync(err))
	}
	return nil
}

// spare is a preallocated file that will become a segment.
type spare struct {
	number   uint64
	file     vfs.File
	size     int64
	recycled bool // the file has the bytes of a dropped segment
}

// takeSpare returns a preallocated file for the next segment, and creates one if none is available.
func (l *Log) takeSpare() (spare, error) {
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	for n := len(l.spares); n > 0; n-- {
		s := l.spares[n-1]
		l.spares = l.spares[:n-1]
		if _, err := l.o.FS.Stat(l.sparePath(s.number)); !errors.Is(err, os.ErrNotExist) {
			return s, nil
		}
		s.file.Close() //nolint:errcheck // the file has lost its name, and had no data
	}
	return l.newSpare()
}

func (l *Log) giveBack(s spare) {
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	l.spares = append(l.spares, s)
}

// makeSpare creates a spare file. No failure here is fatal, not even that of the sync, because the
// file has no data yet. l.sparesMu is held.
func (l *Log) makeSpare(size int64) (spare, error) {
	l.spareNext++
	name := l.sparePath(l.spareNext)
	f, err := l.o.FS.Create(name, category)
	if err == nil {
		if err = allocate(f, size); err == nil {
			err = f.Sync()
		}
		if err == nil {
			return spare{number: l.spareNext, file: f, size: size}, nil
		}
		err = errors.Join(err, f.Close())
	}
	l.removeTemporary(name) //nolint:errcheck // the file has no data, and err is the error to report
	if why := durable.OutOfFiles(err); why != nil {
		err = fmt.Errorf("%w: %w", ErrNoFile, why)
	} else if durable.IsFull(err) {
		err = fmt.Errorf("%w: %w", ErrFull, err)
	}
	return spare{}, fmt.Errorf("log: creating %s: %w", name, err)
}

// reserve allocates a file's space, so that writes into it cannot fail for want of room and an
// fdatasync has no new size to record.
func reserve(f vfs.File, size int64) error {
	err := f.Preallocate(0, size)
	for errors.Is(err, unix.EINTR) { // retry after a signal, of which the Go runtime sends many
		err = f.Preallocate(0, size)
	}
	if err == nil {
		_, err = f.WriteAt([]byte{0}, size-1)
		return err
	}
	if !errors.Is(err, unix.EOPNOTSUPP) && !errors.Is(err, unix.ENOSYS) {
		return err
	}
	zero := make([]byte, 256<<10)
	for at := int64(0); at < size; at += int64(len(zero)) {
		if _, err := f.WriteAt(zero[:min(int64(len(zero)), size-at)], at); err != nil {
			return err
		}
	}
	return nil
}

// Drop removes a sealed segment that no group needs (ErrNeeded otherwise), first making
// sure that the truncation points that allow it are on disk. It blocks for as long as an fsync
// takes.
func (l *Log) Drop(id uint64) error {
	l.dropMu.Lock()
	defer l.dropMu.Unlock()
	s := l.segment(id)
	if s == nil {
		return fmt.Errorf("log: there is no segment %d", id)
	}
	l.segmentsMu.RLock()
	info := s.info()
	l.segmentsMu.RUnlock()
	if !info.Sealed {
		return fmt.Errorf("log: segment %d is being written: %w", s.id, ErrNeeded)
	}
	info, err := l.settle(info)
	if err != nil {
		return err
	}
	err = l.remove(s, l.consumed(info))
	if err == nil {
		err = l.releaseAbsent()
	}
	if err != nil && !durable.IsFull(err) {
		l.fail(err)
	}
	return err
}

// settle succeeds once no group needs an entry of the segment, and the truncations and overwrites that
// made them obsolete are on disk. It returns the segment without the overwritten entries.
func (l *Log) settle(s SegmentInfo) (SegmentInfo, error) {
	truncated := SegmentInfo{ID: s.ID, Groups: slices.Clone(s.Groups)}
	durable := true
	for i, r := range s.Groups {
		g := l.Group(r.Group)
		var needed bool
		if truncated.Groups[i].Last, needed = g.needs(r, s.ID); needed {
			return s, fmt.Errorf("log: segment %d holds entries that group %d keeps: %w", s.ID, r.Group, ErrNeeded)
		}
		durable = durable && g.durable.Load() >= r.Last
	}
	if durable {
		return truncated, nil
	}
	if err := l.flush(); err != nil {
		return s, err
	}
	for i, r := range s.Groups {
		if !l.Group(r.Group).settled(r, truncated.Groups[i].Last) { // on a full disk, flush does not write everything
			return s, fmt.Errorf("log: segment %d holds entries of group %d whose truncation is not on disk yet: %w", s.ID, r.Group, ErrNeeded)
		}
	}
	return truncated, nil
}

// consumed returns the evidence that the truncation of a segment's entries is on disk.
func (l *Log) consumed(s SegmentInfo) discard.Evidence {
	var parts []discard.Evidence
	for _, r := range s.Groups {
		parts = append(parts, discard.Consumed(r.Last, l.Group(r.Group).durable.Load()))
	}
	return discard.Each(parts...)
}

// remove takes a segment out of the log, and recycles or deletes its file. If the disk is too full
// even for that, nothing changes.
func (l *Log) remove(s *segment, consumed discard.Evidence) error {
	gone, err := l.takeOut(s, consumed)
	if gone != nil {
		gone.Close() //nolint:errcheck // the file is already deleted
	}
	return err
}

// takeOut recycles or deletes a segment's file under sparesMu. It returns a deleted file for the
// caller to close outside the lock, because closing takes milliseconds, during which the writer may
// need a spare file.
func (l *Log) takeOut(s *segment, consumed discard.Evidence) (gone vfs.File, err error) {
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	suits := s.id > l.recycleAfter.Load() && s.end <= s.size && (len(l.spares) == 0 || s.size == l.spareBytes())
	again := s.own && suits && len(l.spares) < sparesMax+l.surplus && !stale(s.file) && !s.damaged.Load()
	// The evidence covers only the entries that recovery has found in the file.
	suspect := s.damaged.Load() || len(s.ranges)+len(s.groups) == 0
	stays := s.unlisted || (suspect && !l.isReplaced(s.id))
	switch {
	case stays:
		again = false
		l.leaveUnused(s)
	case again:
		l.spareNext++
		err = discard.Move(l.o.FS, l.segmentPath(s.id), l.sparePath(l.spareNext), consumed)
	default:
		err = discard.Remove(l.o.FS, l.segmentPath(s.id), consumed)
	}
	if errors.Is(err, os.ErrNotExist) {
		again = false
	} else if err != nil {
		return nil, fmt.Errorf("log: removing segment %d: %w", s.id, err)
	}
	// The rename must be durable before the file is overwritten. Otherwise a crash could bring back
	// the old segment name with another segment's header.
	if err := l.syncDir(); err != nil {
		return nil, err
	}
	l.segmentsMu.Lock()
	l.segments = slices.DeleteFunc(l.segments, func(o *segment) bool { return o == s })
	l.segmentsMu.Unlock()
	if !stays {
		l.o.Damage.Repaired(l.segmentPath(s.id))
	}
	s.readers.Lock()
	f := s.file
	s.file = nil
	s.retired.Store(false)
	s.readers.Unlock()
	l.open = slices.DeleteFunc(l.open, func(o *segment) bool { return o == s })
	if again {
		l.spares = append(l.spares, spare{number: l.spareNext, file: f, size: s.size, recycled: true})
	} else {
		gone = f
	}
	l.wakeKeeper()
	return gone, nil
}

// fitSpares adapts the number of spare files to the bytes written in the last second. A busy log
// drops several segments at once, and would delete files only to create new ones a moment later. So
// it keeps about a second's worth of extra files, and deletes those one per second when the load
// falls.
func (l *Log) fitSpares(written int64) {
	l.sparesMu.Lock()
	l.surplus = max(l.surplus-1, int(min((written+l.o.SegmentBytes*3/4)/l.o.SegmentBytes, surplusMax)))
	if len(l.spares) <= sparesMax+l.surplus {
		l.sparesMu.Unlock()
		return
	}
	s := l.spares[0]
	l.spares = l.spares[1:]
	l.sparesMu.Unlock()
	l.deleteSpare(s)
}
