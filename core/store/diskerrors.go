package store

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// damaged is the remedy in errors of what cannot be read.
const damaged = "the store is damaged: replace this node, or restore its data directory"

// damagePause is how long whoever met damage waits. Pebble begins a compaction that failed over it
// again at once.
const damagePause = time.Second

var errFullAtClose = errors.New("the disk was full at shutdown, so the last checkpoint was not written; the next start replays the log")

// damageFound takes note of a block that is not what was written. Whoever read it gets the error,
// and everything else goes on: by default Pebble would end the process, and again whenever somebody
// reads the block. It is called by the reader, without Pebble's locks.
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

// IsDamage says whether err means that something on disk is not what was written. Reading it again
// is of no use, another copy may be.
func IsDamage(err error) bool { return pebble.IsCorruptionError(err) }

// explained adds the remedy to why something could not be read, and the damaged file, if there is
// one.
func explained(err error) error {
	if errors.Is(err, pebble.ErrNotFound) {
		return err
	}
	if at := pebble.ExtractDataCorruptionInfo(err); at != nil {
		return fmt.Errorf("%s: %w; %s", at.Path, err, damaged)
	}
	return fmt.Errorf("%w; %s", err, damaged)
}

// backgroundError takes what Pebble's own goroutines failed with. What failed for a shortage or
// over damage Pebble tries again by itself: a flush or a compaction writes new files each time, so
// not even a failed sync has lost anything.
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
