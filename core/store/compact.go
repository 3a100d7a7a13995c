package store

import (
	"context"
)

// Pebble compacts when its levels grow, which may never happen in an idle, nearly empty store: a
// tombstone is small, however much it deletes. The store therefore requests a compaction after
// large deletions.

type keyRange struct{ start, end []byte }

// compactor runs the compactions that were asked for, one at a time.
type compactor struct {
	wake    chan struct{} // capacity 1
	stopped chan struct{}
	cancel  context.CancelFunc
	wanted  map[string]keyRange // keyed by the range's start; guarded by DB.mu
}

func (d *DB) startCompactor() {
	ctx, cancel := context.WithCancel(context.Background())
	d.compactor = compactor{
		wake: make(chan struct{}, 1), stopped: make(chan struct{}), cancel: cancel, wanted: map[string]keyRange{},
	}
	go d.compact(ctx)
}

// wantCompaction schedules a background compaction of s, to reclaim the space of deleted keys.
func (d *DB) wantCompaction(s keyRange) {
	d.mu.Lock()
	d.compactor.wanted[string(s.start)] = s
	d.mu.Unlock()
	select {
	case d.compactor.wake <- struct{}{}:
	default:
	}
}

func (d *DB) compact(ctx context.Context) {
	defer close(d.compactor.stopped)
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.compactor.wake:
		}
		d.mu.Lock()
		wanted := d.compactor.wanted
		d.compactor.wanted = map[string]keyRange{}
		d.mu.Unlock()
		for _, s := range wanted {
			// Pebble also reports a failure to backgroundError, which handles it.
			if pebbleOf(d).Compact(ctx, s.start, s.end, false) != nil && ctx.Err() != nil {
				return
			}
		}
	}
}

// compactDropped is the number of deleted contents that triggers a compaction, provided that they
// are at least half of the evacuated contents.
const compactDropped = 4096
