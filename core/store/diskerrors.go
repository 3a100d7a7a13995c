package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// damaged is the advice to the operator that is appended to read errors.
const damaged = "the store is damaged: replace this node, or restore its data directory"

// damagePause delays a goroutine that has read a damaged block, because Pebble would retry a failed
// compaction in a tight loop.
const damagePause = time.Second

var errFullAtClose = errors.New("the disk was full at shutdown, so the last checkpoint was not written; the next start replays the log")

// damageFound logs a corrupt block, once per file. Only the block's reader gets an error; by
// default Pebble would end the process on every read of it. It runs in the reader's goroutine,
// without Pebble's locks.
func (d *DB) damageFound(at pebble.DataCorruptionInfo) {
	d.mu.Lock()
	told := d.damaged[at.Path]
	d.damaged[at.Path] = true
	d.mu.Unlock()
	if !told && d.o.Logger != nil {
		d.o.Logger.Error("part of the store cannot be read; no message is dropped, and undamaged data is still served", "file", at.Path,
			"error", at.Details, "remedy", damaged)
	}
	d.pause(damagePause)
}

// IsDamage reports whether err means corrupt data on disk. A retry cannot help, but another replica
// may have an intact copy.
func IsDamage(err error) bool { return pebble.IsCorruptionError(err) }

// explained adds advice for the operator, and the damaged file's name if known, to a read error.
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
