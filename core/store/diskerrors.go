package store

import (
	"errors"
	"fmt"
	"io"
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
	d.noteDamage(at.Path, at.Details)
	if d.ingesting.Load() { // a pause would stop the whole store
		return
	}
	if d.readers.Load() > 0 { // probably not a compaction
		d.pause(time.Millisecond)
		return
	}
	d.pause(damagePause)
}

func (d *DB) noteDamage(path string, cause error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.damaged[path] = true
	d.o.Damage.Found(path, cause)
}

// unusable adds damage.ErrUnusable to an error that means corrupt, shortened or missing files. Other errors
// of the disk may pass, and are no reason to give up the store.
func unusable(err error) error {
	if err != nil && (IsDamage(err) || errors.Is(err, os.ErrNotExist) || strings.Contains(err.Error(), "object size mismatch")) {
		return fmt.Errorf("%w: %w", err, damage.ErrUnusable)
	}
	return err
}

// IsDamage reports whether err means corrupt data on disk. A retry cannot help, but another replica
// may have an intact copy.
func IsDamage(err error) bool { return pebble.IsCorruptionError(err) }

// explained adds the damaged file's name, if it is known, to a read error.
func explained(err error) error {
	if errors.Is(err, pebble.ErrNotFound) {
		return err
	}
	if at := pebble.ExtractDataCorruptionInfo(err); at != nil {
		return fmt.Errorf("%s: %w; %s", at.Path, err, damaged)
	}
	return fmt.Errorf("%w; %s", err, damaged)
}

// backgroundError handles an error of Pebble's background goroutines. Corruption and exhausted disk
// space or file descriptors are not fatal, because Pebble retries. Each flush or compaction writes
// new files, so even a failed sync loses nothing.
func (d *DB) backgroundError(err error) {
	short := shortage(err)
	switch {
	case pebble.IsCorruptionError(err):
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

func (d *DB) pause(lasting time.Duration) {
	select {
	case <-time.After(lasting):
	case <-d.closing:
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

// paddedTable is a table that continues with zeros if its file was truncated. Pebble then finds a damaged block,
// instead of an error that would end the process.
type paddedTable struct{ vfs.File }

// ReadAt implements io.ReaderAt.
func (f paddedTable) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	if !errors.Is(err, io.EOF) {
		return n, err
	}
	clear(b[n:])
	return len(b), nil
}
