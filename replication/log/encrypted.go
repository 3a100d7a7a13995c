package log

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/atrest"
)

// On an atrest.FS the log's format is unchanged, and the file system encrypts it. That file system
// only appends, so the log tells it about preallocated and recycled files. When the key changes,
// the log starts a new segment and replaces its spare files. A separate rewrite handles the sealed
// segments.

// allocate reserves the disk space of a file that will become a segment.
func allocate(f vfs.File, size int64) error {
	if f, ok := f.(*atrest.File); ok {
		return f.Reserve(size, reserve)
	}
	return reserve(f, size)
}

// recycle prepares a spare file to be written from its start.
func recycle(f vfs.File) {
	if f, ok := f.(*atrest.File); ok {
		f.Recycle()
	}
}

// complete declares that a segment's file gets no more writes.
func complete(f vfs.File) {
	if f, ok := f.(*atrest.File); ok {
		f.Seal()
	}
}

// stale reports whether a file's encryption key differs from the one that a new file would get.
func stale(f vfs.File) bool {
	encrypted, ok := f.(*atrest.File)
	return ok && encrypted.Stale()
}

// followKey replaces the spare files that have an outdated encryption key, and makes the writer
// start a new segment if the current one has too.
func (l *Log) followKey() {
	if _, ok := l.o.FS.(*atrest.FS); !ok {
		return
	}
	if err := l.replaceSpares(func(s spare) bool { return stale(s.file) }); err != nil {
		l.o.Logger.Warn("cannot start a log segment under the new encryption key yet", "error", err)
		return
	}
	l.segmentsMu.RLock()
	outdated := stale(l.segments[len(l.segments)-1].file) // the newest segment is never dropped
	l.segmentsMu.RUnlock()
	if outdated && !l.isWaiting() {
		l.enqueue(op{leave: true, wake: true})
	}
}

// leave starts a new segment if the current one has an outdated key, is damaged or is leaving. If there is no
// room, the request is repeated later.
func (w *writer) leave() error {
	if !stale(w.current.file) && !w.current.damaged.Load() && !w.current.leaving.Load() {
		return nil
	}
	if err := w.roll(); !waits(err) {
		return err
	}
	return nil
}
