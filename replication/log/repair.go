package log

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/discard"
)

// noteDamage marks a segment for repair, unless the cause is no damage. It returns the cause.
func (l *Log) noteDamage(id uint64, cause error) error {
	s := l.segment(id)
	if s == nil || s.retired.Load() {
		return cause
	}
	if damage.Classify(cause) != damage.Damaged {
		l.o.Damage.Report(l.segmentPath(id), cause)
		return cause
	}
	if s.damaged.Swap(true) {
		return cause
	}
	l.anyDamage.Store(true)
	l.o.Damage.Found(l.segmentPath(id), cause)
	if l.segment(id) == nil {
		l.o.Damage.Repaired(l.segmentPath(id))
	}
	return cause
}

// Damaged lists the segments in which damage was found, oldest first.
func (l *Log) Damaged() (list []SegmentInfo) {
	if !l.anyDamage.Load() {
		return nil
	}
	l.segmentsMu.RLock()
	defer l.segmentsMu.RUnlock()
	for _, s := range l.segments {
		if s.damaged.Load() {
			list = append(list, s.info())
		}
	}
	return list
}

// Path returns the name of a segment's file.
func (l *Log) Path(id uint64) string { return l.segmentPath(id) }

// Check verifies a segment's file, and marks it for repair if it is damaged. It calls pace with the size
// of each record, and returns only that function's error.
func (l *Log) Check(info SegmentInfo, pace func(bytes int) error) (stopped error) {
	seg := l.segment(info.ID)
	if seg == nil || seg.damaged.Load() || seg.retired.Load() {
		return nil
	}
	s, err := openScanner(l.o.FS, l.segmentPath(info.ID), info.ID)
	if err == nil {
		defer s.file.Close()
		err = atrest.CheckHeader(l.o.FS, s.path)
		s.file = &readingAhead{File: s.file, buf: make([]byte, 0, skimAheadBytes), end: info.Bytes}
	}
	for err == nil && stopped == nil && s.offset < info.Bytes && !seg.retired.Load() && l.segment(info.ID) != nil {
		at := s.offset
		if _, err = s.next(); damage.Classify(err) == damage.Damaged && !isDamage(err) {
			err = &DamageError{File: s.path, Offset: at, Reason: err.Error()}
		}
		stopped = pace(int(s.offset - at))
	}
	if err != nil {
		l.dropMu.Lock() // a Drop that is under way explains the error
		defer l.dropMu.Unlock()
		_ = l.noteDamage(info.ID, err)
	}
	return stopped
}

// LeaveDamaged starts a new segment if the current one is damaged, and the disk has room.
func (l *Log) LeaveDamaged() error {
	if l.isWaiting() {
		return ErrFull
	}
	l.enqueue(op{leave: true, wake: true})
	return l.flush()
}

// Rewrite replaces the file of a sealed segment by one with the same records. fetch supplies the data
// of damaged entries. It fails, changing nothing, if other parts of the file are lost. It must not run
// together with Drop or Retire of that segment.
func (l *Log) Rewrite(id uint64, fetch func(group, index uint64) ([]byte, error)) error {
	s := l.segment(id)
	if s == nil || s.incomplete || s.adopted || s.retired.Load() {
		return fmt.Errorf("log: segment %d cannot be rewritten", id)
	}
	temporary := l.temporaryPath()
	f, err := l.o.FS.Create(temporary, category)
	if err != nil {
		return err
	}
	if err = l.copyRecords(s, f, fetch); err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = discard.Replace(l.o.FS, l.segmentPath(id), temporary, s.end)
	}
	if err != nil {
		return errors.Join(err, f.Close(), l.removeTemporary(temporary))
	}
	l.replaceFile(s, f)
	if err := l.syncDir(); err != nil {
		l.fail(err)
		return err
	}
	l.o.Damage.Repaired(l.segmentPath(id))
	s.damaged.Store(false)
	return nil
}

func (l *Log) replaceFile(s *segment, f vfs.File) {
	l.dropMu.Lock()
	defer l.dropMu.Unlock()
	l.segmentsMu.Lock()
	s.size = s.end
	l.segmentsMu.Unlock()
	s.readers.Lock()
	defer s.readers.Unlock()
	s.file.Close() //nolint:errcheck // the file is already replaced
	s.file = f
	s.own = false
}

// copyRecords encodes a segment's records again. It reads the open file, which may have lost its name.
func (l *Log) copyRecords(seg *segment, to io.Writer, fetch func(group, index uint64) ([]byte, error)) error {
	s := &scanner{file: seg.file, path: l.segmentPath(seg.id), skims: true, tolerant: true}
	if err := s.readHeader(seg.id); err != nil {
		return err
	}
	out := bufio.NewWriterSize(to, scanBufferBytes)
	_, _ = out.Write(s.header.encode()) // Flush returns the error
	var buf buffer
	chain := s.chain
	err := walk(s, seal{seg.id, seg.end, seg.chain}, true, func(r record) (err error) {
		data := make([]byte, r.size)
		if s.read(data, r.offset) != nil || dataChecksum(data) != r.dataCRC {
			if data, err = fetch(r.group, r.index); err != nil {
				return err
			}
		}
		if r.kind == KindBarrier {
			chain = s.header.barrierSeed()
		}
		buf.reset()
		buf.add(&r.recordHeader, chain, data)
		if chain = r.chain; chain != s.chain {
			return fmt.Errorf("log: entry %d of group %d has been replaced", r.index, r.group)
		}
		_, err = out.Write(bytes.Join(buf.pieces(), nil))
		return err
	})
	return errors.Join(err, out.Flush())
}
