package log

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/replication/durable"
)

// retryInterval is how often the log checks whether a full disk has room again.
const retryInterval = time.Second

// Log is a node's segment log. The package's documentation has its guarantees and its lock order.
type Log struct {
	o    Options
	lock io.Closer
	dir  vfs.File

	mu      sync.Mutex // guards the fields from awake to retry
	awake   sync.Cond
	queue   []op
	groups  map[uint64]*Group
	closing bool
	failed  bool
	woken   bool  // the queue has an op that must be written now
	full    error // no spare file can be made: only truncations are written
	stuck   error // a write found no room: nothing is written
	retry   bool  // a stuck write is to be tried again

	fullMu   sync.Mutex // orders the calls of Options.Full
	fullTold bool

	segmentsMu sync.RWMutex // guards segments and absent
	segments   []*segment   // ascending by id; after recovery, all but the last are sealed
	absent     []seal       // the other files that may have missing entries; changed only under dropMu

	dropMu longlock.Mutex // lets one Drop or Retire run at a time, and guards open and unused
	open   []*segment     // the retired segments whose files are open
	unused []uint64       // the files that are not in segments, because they are unreadable or unlisted

	sparesMu  sync.Mutex // guards the next three fields
	spares    []spare
	surplus   int    // how many spare files beyond sparesMax may be kept
	spareNext uint64 // the number of the newest spare file

	sealMu       longlock.Mutex // lets one Seal run at a time
	recycleAfter atomic.Uint64  // the files of the segments up to this id are not recycled

	syncedMu  sync.Mutex // guards synced
	synced    syncedEnd
	marked    syncedEnd   // as the directory has it; belongs to the keepSpare goroutine
	anyDamage atomic.Bool // a segment has been found damaged since Open
	loss      Loss        // found by recovery
	offers    []offer     // found by recovery
	missed    error       // why recovery has missed records since the last intact header, or nil

	companions companionMarks // belongs to the keepSpare goroutine

	keeperWake chan struct{}
	stop       chan struct{}
	stopped    chan struct{} // closed when the writer has ended
	opened     bool          // set after recovery; from then on, writes wait while the disk is full
	keeperDone chan struct{}

	stats struct {
		bytes, writes, syncs, reads atomic.Uint64
		tail                        atomic.Int64
	}
}

// Open opens and recovers the log in o.Dir, and locks the directory until Close.
//
// It returns a DamageError if synced data is corrupt, unless o.Tolerance is set. It fails if the
// directory is in use.
func Open(o Options) (*Log, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	if o.ReadOnly {
		return openReadOnly(o)
	}
	l, w, err := load(o)
	if err != nil {
		return nil, err
	}
	l.opened = true
	go w.run()
	go l.keepSpare()
	l.wakeKeeper()
	return l, nil
}

func unopenedLog(o Options) *Log {
	l := &Log{o: o, groups: map[uint64]*Group{}, keeperWake: make(chan struct{}, 1),
		stop: make(chan struct{}), stopped: make(chan struct{}), keeperDone: make(chan struct{})}
	l.awake.L = &l.mu
	return l
}

// load locks and recovers the log in o.Dir, without starting any goroutine.
func load(o Options) (*Log, *writer, error) {
	l := unopenedLog(o)
	err := durable.MakeDir(o.FS, o.Dir, 0o750)
	if err == nil {
		l.dir, err = o.FS.OpenDir(o.Dir)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("log: directory %s: %w", o.Dir, err)
	}
	if l.lock, err = o.FS.Lock(l.path(lockName)); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("log: directory %s is in use by another process (stop that one first): %w",
			o.Dir, err), l.dir.Close())
	}
	w, err := l.recover()
	if err != nil {
		return nil, nil, errors.Join(err, l.release())
	}
	return l, w, nil
}

// release closes the files and unlocks the directory.
func (l *Log) release() error {
	var errs []error
	l.sparesMu.Lock()
	defer l.sparesMu.Unlock()
	l.segmentsMu.Lock()
	defer l.segmentsMu.Unlock()
	for _, s := range l.segments {
		s.readers.Lock()
		s.retired.Store(false)
		if s.file != nil {
			errs = append(errs, s.file.Close())
			s.file = nil
		}
		s.readers.Unlock()
	}
	for _, s := range l.spares {
		errs = append(errs, s.file.Close())
	}
	if !l.o.ReadOnly {
		errs = append(errs, l.dir.Close(), l.lock.Close())
	}
	return errors.Join(errs...)
}

// Close writes and syncs the queued appends, stops the writer and unlocks the directory. No
// callback runs after it returns.
func (l *Log) Close() error {
	l.mu.Lock()
	if l.closing {
		l.mu.Unlock()
		return ErrClosed
	}
	l.closing = true
	l.awake.Broadcast()
	l.mu.Unlock()
	close(l.stop)
	<-l.stopped
	<-l.keeperDone
	l.markEnd()
	return l.release()
}

// Group returns a group's part of the log, and creates it on first use.
func (l *Log) Group(id uint64) *Group {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.groups[id]
	if g == nil {
		g = newGroup(l, id)
		l.groups[id] = g
	}
	return g
}

// allGroups lists the groups in order of their numbers.
func (l *Log) allGroups() []*Group {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := slices.Collect(maps.Values(l.groups))
	slices.SortFunc(out, func(a, b *Group) int { return int(int64(a.id) - int64(b.id)) })
	return out
}

// Stats returns the log's counters and sizes.
func (l *Log) Stats() Stats {
	s := Stats{Bytes: l.stats.bytes.Load(), Writes: l.stats.writes.Load(), Syncs: l.stats.syncs.Load(), TailBytes: l.stats.tail.Load()}
	l.sparesMu.Lock()
	s.SpareBytes = l.stockBytes()
	l.sparesMu.Unlock()
	l.segmentsMu.RLock()
	defer l.segmentsMu.RUnlock()
	s.Segments = len(l.segments)
	for _, seg := range l.segments {
		s.SegmentBytes += max(seg.end, seg.size)
		if seg.retired.Load() {
			s.Retired++
			s.RetiredBytes += max(seg.end, seg.size)
		}
	}
	return s
}

// seals returns the end offset and last CRC of each segment, for the header of the next one. The
// caller has finished writing to all of them.
func (l *Log) seals() []seal {
	l.segmentsMu.RLock()
	defer l.segmentsMu.RUnlock()
	out := slices.Clone(l.absent)
	for _, s := range l.segments {
		if !s.unlisted {
			out = append(out, seal{id: s.id, end: s.end, chain: s.chain})
		}
	}
	return out
}

// fail ends the log's work: Fatal is called, once, and nothing further is acknowledged.
func (l *Log) fail(err error) {
	l.mu.Lock()
	was := l.failed
	l.failed = true
	l.awake.Broadcast()
	l.mu.Unlock()
	if !was {
		l.o.Fatal(err)
	}
}

func (l *Log) hasFailed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// enqueue queues the request o for the goroutine that writes the log.
func (l *Log) enqueue(o op) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = append(l.queue, o)
	l.woken = l.woken || o.wake
	if o.wake || l.full != nil {
		l.awake.Broadcast()
	}
}

// requeue puts ops back at the front of the queue after the writer failed to start a new segment.
func (l *Log) requeue(ops []op) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.woken = true
	l.queue = slices.Concat(ops, l.queue)
}

// Sync returns when everything that has been written is on disk.
func (l *Log) Sync() error { return l.flush() }

// flush waits until all queued requests are on disk. On a full disk it waits only for the queued
// truncations.
func (l *Log) flush() error {
	done := make(chan error, 1)
	l.enqueue(op{sync: true, wake: true, result: done})
	select {
	case err := <-done:
		return err
	case <-l.stopped:
		return ErrClosed
	}
}

// take waits for queued ops and appends them to dst. It returns false when the writer should exit.
func (l *Log) take(dst []op) ([]op, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		if l.failed {
			return dst, false
		}
		if l.full != nil {
			if dst = l.takeTruncations(dst); len(dst) > 0 {
				return dst, true
			}
		} else if l.woken || (l.closing && len(l.queue) > 0) {
			return l.takeBatch(dst), true
		}
		if l.closing {
			return dst, false
		}
		l.awake.Wait()
	}
}

// takeBatch takes ops from the front of the queue, up to batchBytesMax. mu is held.
func (l *Log) takeBatch(dst []op) []op {
	n, bytes := 0, 0
	for n < len(l.queue) && (n == 0 || bytes+l.queue[n].bytes <= batchBytesMax) {
		bytes += l.queue[n].bytes
		n++
	}
	dst = append(dst, l.queue[:n]...)
	rest := copy(l.queue, l.queue[n:])
	clear(l.queue[rest:])
	l.queue = l.queue[:rest]
	l.woken = rest > 0
	return dst
}

// takeTruncations dequeues the truncations and flushes, which may overtake appends that wait for
// disk space. A truncation must not overtake the record that resets its group's log for a snapshot.
// mu is held.
func (l *Log) takeTruncations(dst []op) []op {
	marked := map[*Group]bool{}
	l.queue = slices.DeleteFunc(l.queue, func(o op) bool {
		if o.snapshot.index != 0 {
			marked[o.group] = true
		}
		ahead := o.group == nil || (o.truncate.index != 0 && !marked[o.group])
		if ahead {
			dst = append(dst, o)
		}
		return ahead
	})
	return dst
}

// waits reports whether err means that disk space or file descriptors ran out, so that the
// operation is retried later.
func waits(err error) bool { return errors.Is(err, ErrFull) || errors.Is(err, ErrNoFile) }

func putVote(b []byte, vote uint64) { binary.LittleEndian.PutUint64(b, vote) }
