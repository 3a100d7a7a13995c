package log

import (
	"cmp"
	"errors"
	"slices"

	"github.com/understudy-mq/understudy/internal/discard"
)

// The spare files are also the node's ballast. As the disk fills, they are replaced by smaller ones,
// so that the log and the store share the last free space.

const (
	spareShare    = 4    // a new spare file takes at most 1/spareShare of the free space
	spareShareMin = 1024 // the smallest one has 1/spareShareMin of a segment
	spareBytesMin = 16 << 10
)

// smallestSpare returns the size below which a spare file is not made.
func (l *Log) smallestSpare() int64 {
	if l.o.Disk == nil {
		return l.o.SegmentBytes
	}
	return max(l.o.SegmentBytes/spareShareMin, spareBytesMin)
}

// spareBytes returns the size of spare file that the free space allows.
func (l *Log) spareBytes() int64 {
	disk := l.o.Disk.Read()
	size := l.o.SegmentBytes
	if disk.Quota { // SegmentBytes was chosen for a larger disk
		size = min(size, disk.Unit())
	}
	for size > (disk.Free-disk.Reserved)/spareShare && size > l.smallestSpare() {
		size /= 2
	}
	return max(size, l.smallestSpare())
}

// sparesWanted returns the number of spare files to create in advance. A growing log has two, so
// that one is left to give up when a quota refuses the next.
func (l *Log) sparesWanted() int {
	if l.o.Disk == nil || int64(l.stats.bytes.Load()) < l.o.SegmentBytes/2 {
		return 1
	}
	return sparesMax
}

// newSpare creates as large a spare file as the disk allows. sparesMu is held.
func (l *Log) newSpare() (spare, error) {
	defer l.o.Disk.Allocated()
	for size := l.spareBytes(); ; size = min(size/2, l.spareBytes()) {
		s, err := l.makeSpare(size)
		if !errors.Is(err, ErrFull) {
			return s, err
		}
		l.o.Disk.Failed(size)
		if size <= l.smallestSpare() {
			return s, err
		}
		l.shedSpares()
	}
}

// stockSpares creates the missing spare files. It returns an error only if none is left.
func (l *Log) stockSpares() error {
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	for len(l.spares) < l.sparesWanted() {
		s, err := l.newSpare()
		if err != nil && len(l.spares) == 0 {
			return err
		}
		if err != nil {
			break
		}
		l.spares = append(l.spares, s)
	}
	return nil
}

// stockBytes returns the size of all spare files. sparesMu is held.
func (l *Log) stockBytes() (sum int64) {
	for _, s := range l.spares {
		sum += s.size
	}
	return sum
}

// shedSpares deletes the largest spare files while they take more space than is free, and reports
// whether it deleted any. sparesMu is held.
func (l *Log) shedSpares() (shed bool) {
	for l.stockBytes() > l.o.Disk.Read().Free {
		largest := slices.MaxFunc(l.spares, func(a, b spare) int { return cmp.Compare(a.size, b.size) })
		if largest.size <= l.smallestSpare() {
			break
		}
		l.spares = slices.DeleteFunc(l.spares, func(s spare) bool { return s.number == largest.number })
		l.deleteSpare(largest)
		l.o.Disk.Recount()
		shed = true
	}
	return shed
}

func (l *Log) removeTemporary(path string) error {
	return discard.Remove(l.o.FS, path, discard.Temporary())
}

func (l *Log) deleteSpare(s spare) {
	if err := errors.Join(l.removeTemporary(l.sparePath(s.number)), s.file.Close()); err != nil {
		l.o.Logger.Warn("cannot remove a spare log file; the next start removes it", "error", err)
	}
}

// followDisk brings the disk's account up to date, and reports whether that has cost a spare file.
func (l *Log) followDisk() (shed bool) {
	l.o.Disk.Recount()
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	l.o.Disk.Probe(func(bytes int64) bool {
		s, err := l.makeSpare(bytes)
		if err == nil {
			l.deleteSpare(s)
		}
		return err == nil
	})
	return l.shedSpares()
}
