package store

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// Writers wait here while too much data waits for a flush. Pebble's own limit is turned off, because
// only a successful flush ends that wait. On a full disk the store could then never close.

const (
	// memTables is the number of memtables' worth of data that may wait for the disk.
	memTables = 4
	// keyOverheadBytes is about the memory that a memtable needs to index one key.
	keyOverheadBytes = 48
)

// writeThrottle limits the data that is written while a flush runs.
type writeThrottle struct {
	memTableBytes int64

	mu        sync.Mutex
	flushed   chan struct{} // closed at the end of the running flush; nil if none runs
	roomBytes int64         // how much may still be written before that end
}

func (t *writeThrottle) flushBegan(info pebble.FlushInfo) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.flushed == nil { // a repeated attempt must not make more room
		t.flushed = make(chan struct{})
		t.roomBytes = max(memTables*t.memTableBytes-int64(info.InputBytes), t.memTableBytes)
	}
}

func (t *writeThrottle) flushEnded(info pebble.FlushInfo) {
	if shortage(info.Err) != nil { // Pebble tries again
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.flushed)
	t.flushed = nil
}

// take counts a write and returns nil, or returns a channel that is closed when there may be room.
func (t *writeThrottle) take(bytes int64) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.roomBytes <= 0 {
		return t.flushed
	}
	t.roomBytes -= bytes
	return nil
}

// awaitRoom waits until the memtables can take a batch. After a failure it refuses every batch: if
// one followed a refused batch, the disk would no longer hold a prefix of the batches.
func (d *DB) awaitRoom(b pendingWrites) error {
	bytes := int64(b.Len()) + keyOverheadBytes*int64(b.(*pebble.Batch).Count())
	for d.hasFailed() == nil {
		flushed := d.throttle.take(bytes)
		if flushed == nil {
			return nil
		}
		select {
		case <-flushed:
		case <-d.failed:
		}
	}
	return d.failure
}
