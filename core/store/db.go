package store

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/diskspace"
)

// ErrClosed is returned by reads after Close.
var ErrClosed = errors.New("store is closed")

// Options configure a DB. The zero value works.
type Options struct {
	Logger *slog.Logger // nil disables logging
	// Fatal is called once, with the first write failure. It must end the process, because data that
	// is believed to be on disk may not be. It must not call the store, because Pebble's locks may be
	// held. If Fatal is nil, the store panics.
	Fatal func(error)
	// NoSpace is called each time a call fails for lack of disk space or file descriptors. Such calls
	// are retried, so a checkpoint is only delayed. It may be nil, and must not call the store.
	NoSpace func(error)
	// Disk is the account of the store's disk. nil is an unlimited disk.
	Disk    *diskspace.Account
	Damage  *damage.Registry // lists the damaged files; by default they are only logged
	Metrics Metrics
	// SyncLog returns when every applied entry is on disk. It is called before checkpoints, snapshots
	// and evacuations, from any goroutine. nil if entries are applied only after their sync.
	SyncLog func() error
	// Wanted is called when a reader waits for stream messages that are missing on this node: see
	// streams.Set.Lacking. It may be nil, and must not block.
	Wanted  func()
	Streams string // directory of the stream files; by default the store's directory plus "-streams"
	Linked  bool   // the Streams directory holds hard links made by LinkStreams

	// Skip selects the commands that machines do not apply: see core.Machine.SkipCommands. May be nil.
	Skip func(id core.CommandID, rest []byte) bool

	// Level overrides the highest feature level that the state machines accept. It is for tests.
	Level uint64

	CacheBytes    int64  // size of the block cache; default 32 MiB
	MemTableBytes uint64 // size of each of up to four memtables; default 16 MiB, less on a disk below 4 GiB
	FilesMax      int    // limit on open files, at least 74; default 1000
}

// Metrics are callbacks for completed work. Each may be nil, and must not block.
type Metrics struct {
	// Checkpoint receives the size and duration of a checkpoint that has reached the disk.
	Checkpoint func(group uint64, bytes int, seconds float64)
	// Evacuated receives the number and total size of the contents that were copied out of the log.
	Evacuated func(group uint64, contents int, bytes int64)
}

// DB is a node's store: one Pebble database for all its groups.
type DB struct {
	database any    // see pebbleOf
	fs       vfs.FS // retries calls while disk space or file descriptors are exhausted
	plainFS  vfs.FS // as given to Open
	dir      string
	o        Options
	kind     machineKind

	opened  atomic.Bool
	watch   io.Closer     // stops the watchdog for hung file system calls
	closing chan struct{} // closed when Close begins
	life    sync.RWMutex  // read-locked by readers outside the apply goroutines, write-locked by Close
	closed  bool

	mu         sync.Mutex // guards what follows
	queue      []*job
	groups     map[uint64]*Group
	damaged    map[string]bool  // the files in which damage was found
	unverified map[string]table // the tables of earlier processes that Replaces has not read

	options   optionsFile                     // as it was after the start
	manifest  atomic.Pointer[manifestSum]     // nil until this process has written one
	repairing atomic.Pointer[compactionWatch] // set while a repair waits for a compaction
	readers   atomic.Int32                    // the reads of contents and rows in progress
	// ingesting is set while a repair replaces keys. Pebble then reads the damaged table under its lock.
	ingesting atomic.Bool

	unitBytes   int64 // diskspace.Reading.Unit at the start
	compactor   compactor
	compactions runningCompactions
	pace        compactionPace
	throttle    writeThrottle

	wake    chan struct{} // capacity 1: there may be jobs
	stop    chan struct{} // closed by Close
	stopped chan struct{} // closed by the writer when it has ended

	endOnce sync.Once
	failed  chan struct{} // closed at the first failure
	failure error         // set before failed is closed
}

// Open opens the store in the directory dir, and creates it if necessary.
func Open(fs vfs.FS, dir string, o Options) (*DB, error) {
	kind := coreMachine
	if o.Level > 0 {
		kind.make = func(group uint64) machine {
			m := core.New(group)
			m.ReadLevel(o.Level)
			return m
		}
	}
	return open(fs, dir, o, kind)
}

func open(fs vfs.FS, dir string, o Options, kind machineKind) (*DB, error) {
	if o.CacheBytes == 0 {
		o.CacheBytes = 32 << 20
	}
	if o.Streams == "" {
		o.Streams = dir + "-streams"
	}
	if o.Damage == nil && o.Logger != nil {
		o.Damage = damage.NewRegistry(o.Logger)
	}
	disk := o.Disk.Read()
	if o.MemTableBytes == 0 {
		o.MemTableBytes = uint64(max(disk.Unit()/4, 256<<10))
	}
	d := &DB{
		dir: dir, o: o, kind: kind, groups: map[uint64]*Group{}, damaged: map[string]bool{}, closing: make(chan struct{}),
		wake: make(chan struct{}, 1), stop: make(chan struct{}), stopped: make(chan struct{}), failed: make(chan struct{}),
	}
	d.pace.wake = make(chan struct{}, 1)
	d.throttle.memTableBytes = int64(o.MemTableBytes)
	d.unitBytes = disk.Unit()
	d.plainFS = fs
	if err := checkClosedManifest(fs, dir); err != nil {
		return nil, fmt.Errorf("opening the store in %s: %w", dir, unusable(err))
	}
	fs, d.watch = d.watched(ordered{fs})
	d.fs = retryFS{fs, d}
	p, err := pebble.Open(dir, fitToDisk(pebbleOptions(d), disk))
	if err != nil {
		_ = d.watch.Close()
		return nil, fmt.Errorf("opening the store in %s: %w", dir, unusable(err))
	}
	d.database = p
	if err := d.hasFailed(); err != nil {
		return nil, errors.Join(fmt.Errorf("opening the store in %s: %w", dir, err), p.Close(), d.watch.Close())
	}
	d.options = readOptions(d.plainFS, dir)
	d.unverified = d.tables()
	d.opened.Store(true)
	go d.write()
	d.startCompactor()
	return d, nil
}

func pebbleOptions(d *DB) *pebble.Options {
	o := &pebble.Options{
		FS:                          d.fs,
		DisableWAL:                  true, // the raft log is the redo log
		FormatMajorVersion:          format,
		CacheSize:                   d.o.CacheBytes,
		MemTableSize:                d.o.MemTableBytes,
		MemTableStopWritesThreshold: math.MaxInt32, // see throttle.go
		MaxOpenFiles:                d.o.FilesMax,
		L0CompactionThreshold:       24,            // twice the checkpoints that one compaction merges; see DESIGN.md
		L0StopWritesThreshold:       math.MaxInt32, // a checkpoint never waits for compactions, which may lack room
		BytesPerSync:                512 << 10,
		CompactionConcurrencyRange:  func() (int, int) { return 1, compactionsAtOnce },
		Logger:                      &pebbleLogger{d},
		EventListener: &pebble.EventListener{
			BackgroundError: d.backgroundError, DataCorruption: d.damageFound,
			CompactionBegin: d.compactions.began, CompactionEnd: d.compactionEnded,
			FlushBegin: d.throttle.flushBegan, FlushEnd: d.throttle.flushEnded,
		},
	}
	o.Experimental.DisableIngestAsFlushable = func() bool { return true } // such a repair would be durable only with a WAL
	return o
}

// Close waits for pending writes and closes the store. All snapshots must be closed, and the apply
// goroutines must have ended. Changes since the last checkpoint are not written.
func (d *DB) Close() error {
	close(d.closing)
	for _, g := range d.allGroups() {
		g.abandon()
	}
	d.compactor.cancel()
	<-d.compactor.stopped
	close(d.stop)
	<-d.stopped
	d.life.Lock()
	defer d.life.Unlock()
	d.closed = true
	return errors.Join(pebbleOf(d).Close(), d.watch.Close())
}

// fail records the store's first failure and passes it to Options.Fatal. Later failures are
// ignored.
func (d *DB) fail(err error) {
	if !d.end(err) {
		return
	}
	if d.o.Fatal == nil {
		panic(d.failure)
	}
	d.o.Fatal(d.failure)
}

// end records the store's first failure, which all callers that wait for the disk then return. It
// reports whether err was the first.
func (d *DB) end(err error) (first bool) {
	d.endOnce.Do(func() {
		d.failure = fmt.Errorf("store failed: %w", err)
		close(d.failed)
		first = true
	})
	return first
}

// apply commits a batch, to be made durable by flush.
func (d *DB) apply(b pendingWrites) error {
	if err := d.awaitRoom(b); err != nil {
		return err
	}
	if err := pebbleOf(d).Apply(b.(*pebble.Batch), pebble.NoSync); err != nil {
		d.fail(err)
		return d.failure
	}
	return nil
}

// flush puts everything committed so far on disk. Memory tables go to disk in the order in which
// they were filled, and a batch is never split between two, so at any moment the disk holds a
// prefix of the batches.
func (d *DB) flush() error {
	if err := d.hasFailed(); err != nil {
		return err
	}
	done, err := pebbleOf(d).AsyncFlush()
	if err != nil {
		d.fail(err)
		return d.failure
	}
	select {
	case <-done:
		return d.hasFailed()
	case <-d.failed:
		return d.failure
	}
}

// hasFailed returns the store's first failure, or nil.
func (d *DB) hasFailed() error {
	select {
	case <-d.failed:
		return d.failure
	default:
		return nil
	}
}

// pebbleLogger logs Pebble's errors and discards its informational messages.
type pebbleLogger struct{ d *DB }

func (l *pebbleLogger) Infof(string, ...any) {}

func (l *pebbleLogger) Errorf(format string, args ...any) {
	if l.d.o.Logger != nil {
		l.d.o.Logger.Error("pebble: " + fmt.Sprintf(format, args...))
	}
}

// Fatalf fails the store. Pebble calls it when it cannot write the manifest.
func (l *pebbleLogger) Fatalf(format string, args ...any) { l.d.fail(fmt.Errorf(format, args...)) }
