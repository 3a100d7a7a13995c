package store

import (
	"context"
)

// Pebble compacts when its levels grow, which may never happen in an idle, nearly empty store: a
// tombstone is small, however much it deletes. The store therefore requests a compaction after
// large deletions.

type keyRange struct{ start, end []byte }

// cleanup is background work that frees disk space: many deletions, or compactions.
type cleanup func(context.Context) error

// compactor runs the cleanups, one at a time.
type compactor struct {
	wake    chan struct{} // capacity 1
	stopped chan struct{}
	cancel  context.CancelFunc
	wanted  []cleanup // guarded by DB.mu
}

func (d *DB) startCompactor() {
	ctx, cancel := context.WithCancel(context.Background())
	d.compactor = compactor{wake: make(chan struct{}, 1), stopped: make(chan struct{}), cancel: cancel}
	go d.runCleanups(ctx)
}

// schedule queues a cleanup, which may be nil. Close calls the queued ones with a cancelled context.
func (d *DB) schedule(c cleanup) {
	if c == nil {
		return
	}
	d.pace.hurry()
	d.mu.Lock()
	d.compactor.wanted = append(d.compactor.wanted, c)
	d.mu.Unlock()
	select {
	case d.compactor.wake <- struct{}{}:
	default:
	}
}

// wantCompaction schedules a background compaction of s, to reclaim the space of deleted keys.
func (d *DB) wantCompaction(s keyRange) {
	d.schedule(func(ctx context.Context) error { return d.compact(ctx, s) })
}

// compact compacts a range of keys. It fails only if ctx has ended.
func (d *DB) compact(ctx context.Context, s keyRange) error {
	if ctx.Err() == nil {
		_ = pebbleOf(d).Compact(ctx, s.start, s.end, false) // Pebble also reports a failure to backgroundError
	}
	return ctx.Err()
}

func (d *DB) runCleanups(ctx context.Context) {
	defer close(d.compactor.stopped)
	for last := false; !last; {
		select {
		case <-ctx.Done():
			last = true
		case <-d.compactor.wake:
		}
		d.mu.Lock()
		wanted := d.compactor.wanted
		d.compactor.wanted = nil
		d.mu.Unlock()
		for _, c := range wanted {
			if err := c(ctx); err != nil && ctx.Err() == nil && d.o.Logger != nil {
				d.o.Logger.Warn("cannot delete consumed messages from the store: the next start tries again", "error", err)
			}
		}
	}
}
