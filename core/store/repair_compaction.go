package store

import (
	"context"
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// Pebble prefers its own compactions to a requested one, and repeats those that fail. If one of them reads
// a damaged block, the requested compaction never begins.

// compactionsAtOnce is the number of compactions that may run concurrently.
const compactionsAtOnce = 2

// compactionWatch ends a repair's wait once compactions keep failing at a damaged file.
type compactionWatch struct {
	cancel   context.CancelCauseFunc
	mu       sync.Mutex
	failures map[string]int // by file
}

// compactForRepair compacts a range of keys, or returns the error of the compactions that prevent it.
func (d *DB) compactForRepair(ctx context.Context, keys keyRange) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	d.repairing.Store(&compactionWatch{cancel: cancel, failures: map[string]int{}})
	defer d.repairing.Store(nil)
	err := pebbleOf(d).Compact(ctx, keys.start, keys.end, false)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (d *DB) compactionEnded(info pebble.CompactionInfo) {
	d.pace.ended(info)
	d.compactions.ended(info)
	w := d.repairing.Load()
	if w == nil || (!IsDamage(info.Err) && !errors.As(info.Err, new(failedRead))) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	path := damagedPath(info.Err)
	w.failures[path]++
	if w.failures[path] > compactionsAtOnce { // the first ones may have begun before the damage was excised
		w.cancel(info.Err)
	}
}

// damagedPath returns the damaged file that has caused an error, or "".
func damagedPath(err error) string {
	if at := pebble.ExtractDataCorruptionInfo(err); at != nil {
		return at.Path
	}
	return ""
}
