package store

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// damaged is appended to read errors.
const damaged = "the store is damaged"

// damagePause delays a goroutine that has read a damaged block, because Pebble would retry a failed
// compaction in a tight loop.
const damagePause = time.Second

var errFullAtClose = errors.New("the disk was full at shutdown, so the last checkpoint was not written; the next start replays the log")

// damageFound reports a corrupt block, once per file. Only the block's reader gets an error; by
// default Pebble would end the process on every read of it. It runs in the reader's goroutine,
// which has Pebble's lock only during an ingestion.
func (d *DB) damageFound(at pebble.DataCorruptionInfo) {
	d.noteFailure(at.Path, at.Details)
	if d.ingesting.Load() { // a pause would stop the whole store
		return
	}
	if d.readers.Load() > 0 { // probably not a compaction
		d.pause(time.Millisecond)
		return
	}
	d.pause(damagePause)
}

// noteFailure reports a file that could not be read, and lists it for repair if it is damaged.
func (d *DB) noteFailure(path string, cause error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.o.Damage.Report(path, cause) {
		d.damaged[path] = true
	}
}

// unusable adds damage.ErrUnusable to an error that means corrupt, shortened or missing files. Other errors
// of the disk may pass, and are no reason to give up the store.
func unusable(err error) error {
	if damage.Classify(err) != damage.Damaged {
		return err
	}
	wrongBytes := IsDamage(err) || errors.Is(err, errChanged) || errors.Is(err, damage.ErrBadBlock)
	if wrongBytes || errors.Is(err, os.ErrNotExist) || strings.Contains(err.Error(), "object size mismatch") {
		return fmt.Errorf("%w: %w", err, damage.ErrUnusable)
	}
	return err
}

// IsDamage reports whether err means corrupt data on disk. A retry cannot help, but another replica
// may have an intact copy.
func IsDamage(err error) bool { return pebble.IsCorruptionError(err) }

// explained adds the damaged file's name, if it is known, to a read error.
func explained(err error) error {
	if errors.Is(err, pebble.ErrNotFound) || damage.Classify(err) != damage.Damaged {
		return err
	}
	if at := pebble.ExtractDataCorruptionInfo(err); at != nil {
		return fmt.Errorf("%s: %w; %s", at.Path, err, damaged)
	}
	return fmt.Errorf("%w; %s", err, damaged)
}

// backgroundError handles an error of Pebble's background goroutines. Corruption, failed reads and exhausted disk
// space or file descriptors are not fatal, because Pebble retries. Each flush or compaction writes
// new files, so even a failed sync loses nothing.
func (d *DB) backgroundError(err error) {
	short := shortage(err)
	switch {
	case pebble.IsCorruptionError(err):
	case short == nil && errors.As(err, new(failedRead)):
		d.pause(damagePause)
	case short == nil:
		d.fail(err)
	case d.closingNow():
		d.end(errFullAtClose)
	default:
		if d.o.NoSpace != nil {
			d.o.NoSpace(short)
		}
		d.pause(shortagePause)
	}
}

// pause delays work that Pebble repeats after a failure. Closing only shortens the delay, because Pebble would otherwise spin.
func (d *DB) pause(lasting time.Duration) {
	select {
	case <-time.After(lasting):
	case <-d.closing:
		time.Sleep(closingPause)
	}
}

func (d *DB) closingNow() bool {
	select {
	case <-d.closing:
		return true
	default:
		return false
	}
}

// failedRead is an error from opening or reading a table. Unlike a failed write it loses nothing.
type failedRead struct{ error }

func (e failedRead) Unwrap() error { return e.error }

// Is makes a bad block in a table's encryption header count as corruption. Otherwise each failed compaction would pause
// with Pebble's lock, and so stop the whole store until the repair.
func (e failedRead) Is(target error) bool {
	return errors.Is(target, pebble.ErrCorruption) && errors.Is(e.error, damage.ErrBadBlock)
}

// tableFS is the file system through which Pebble reads tables.
type tableFS struct{ vfs.FS }

// Open implements vfs.FS.
func (fs tableFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, o...)
	switch {
	case !strings.HasSuffix(name, ".sst"):
		return f, err
	case err != nil:
		return nil, failedRead{err}
	}
	return paddedTable{f}, nil
}

// Unwrap implements vfs.FS.
func (fs tableFS) Unwrap() vfs.FS { return fs.FS }

// paddedTable is a table with zeros in place of bad blocks, and after the end of a truncated file. Pebble then finds
// a damaged block, which can be repaired.
type paddedTable struct{ vfs.File }

// ReadAt implements io.ReaderAt.
func (f paddedTable) ReadAt(b []byte, offset int64) (int, error) {
	n, err := damage.ReadAt(f.File, b, offset)
	if err != nil && damage.Classify(err) != damage.Damaged {
		return n, failedRead{err}
	}
	clear(b[n:])
	return len(b), nil
}
