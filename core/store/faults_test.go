package store

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// go test ./core/store -run FaultOfTheDisk -v -timeout 40m -args -faults
var allFaults = flag.Bool("faults", false, "have each call of a store's life fail in every way, not some calls in one way each")

// ways lists the errors of each file system call according to Linux's man pages, except those for
// invalid arguments.
var ways = map[errorfs.OpKind][]syscall.Errno{
	errorfs.OpCreate:          {syscall.ENOSPC, syscall.EMFILE, syscall.EIO, syscall.EDQUOT, syscall.ENFILE, syscall.ENOMEM, syscall.EROFS},
	errorfs.OpOpen:            {syscall.EMFILE, syscall.EIO, syscall.ENFILE, syscall.ENOMEM},
	errorfs.OpOpenDir:         {syscall.EMFILE, syscall.EIO, syscall.ENFILE, syscall.ENOMEM},
	errorfs.OpLink:            {syscall.ENOSPC, syscall.EIO, syscall.EDQUOT, syscall.EMLINK, syscall.EROFS},
	errorfs.OpRemove:          {syscall.EIO, syscall.EBUSY, syscall.ENOMEM, syscall.EROFS},
	errorfs.OpRename:          {syscall.ENOSPC, syscall.EIO, syscall.EDQUOT, syscall.EROFS},
	errorfs.OpMkdirAll:        {syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS},
	errorfs.OpLock:            {syscall.ENOLCK, syscall.EMFILE},
	errorfs.OpList:            {syscall.EMFILE, syscall.EIO, syscall.ENOMEM},
	errorfs.OpStat:            {syscall.ENOMEM, syscall.EIO},
	errorfs.OpGetDiskUsage:    {syscall.EIO, syscall.ENOSYS},
	errorfs.OpFileRead:        {syscall.EIO},
	errorfs.OpFileReadAt:      {syscall.EIO},
	errorfs.OpFileWrite:       {syscall.ENOSPC, syscall.EIO, syscall.EDQUOT, syscall.EFBIG},
	errorfs.OpFileWriteAt:     {syscall.ENOSPC, syscall.EIO, syscall.EDQUOT, syscall.EFBIG},
	errorfs.OpFilePreallocate: {syscall.ENOSPC, syscall.EIO, syscall.EDQUOT, syscall.EOPNOTSUPP},
	errorfs.OpFileSync:        {syscall.EIO, syscall.ENOSPC, syscall.EDQUOT},
	errorfs.OpFileSyncData:    {syscall.EIO, syscall.ENOSPC, syscall.EDQUOT},
	errorfs.OpFileSyncTo:      {syscall.EIO, syscall.ENOSPC},
	errorfs.OpFileClose:       {syscall.EIO, syscall.ENOSPC, syscall.EDQUOT},
	errorfs.OpFileStat:        {syscall.ENOMEM, syscall.EIO},
}

// faulted is a store on a disk on which one call fails. Its in-memory log loses nothing.
type faulted struct {
	*rig
	disk    *pagecache.Disk
	ended   chan struct{} // closed by Fatal
	durable uint64        // the index that was reported as durable
}

var errEnded = errors.New("the process has ended")

// start opens the store and brings it to the log's end.
func (f *faulted) start() error {
	ended := make(chan struct{})
	f.ended = ended
	var once sync.Once
	o := Options{MemTableBytes: 64 << 10, CacheBytes: 1 << 20, Fatal: func(error) {
		once.Do(func() { close(ended) })
		select {} // Pebble requires that a fatal error never returns
	}}
	err := f.await(func(done func(error)) {
		go func() {
			db, err := open(f.disk, "store", o, toyKind)
			if err == nil {
				f.db = db
				f.g, err = db.Group(rigGroup, GroupOptions{ReadEntry: f.log.read})
			}
			done(err)
		}()
	})
	if err == nil {
		f.replay()
	}
	return err
}

// await waits until the operation that begin starts has finished, or the store has failed fatally.
func (f *faulted) await(begin func(done func(error))) error {
	done := make(chan error, 1)
	begin(func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-f.ended:
		return errEnded
	}
}

// lives runs every operation that writes to the store. An error ends the simulated process.
func (f *faulted) lives(snapshot []byte) error {
	for round := range 3 {
		f.random(20, 60)
		if err := f.await(func(done func(error)) { f.g.Checkpoint(done) }); err != nil {
			return err
		}
		f.durable, _ = f.g.Durable()
		at, _ := f.g.Applied()
		to := at + 1 - uint64(10*round)
		if err := f.await(func(done func(error)) { f.g.Evacuate(0, to, done) }); err != nil {
			return err
		}
		f.log.truncate(to)
		f.g.Round()
	}
	db, g := f.db, f.g // copied, because this store's goroutines may briefly outlive a simulated exit
	err := f.await(func(done func(error)) {
		go func() {
			_, _, _, err := g.Stage(context.Background(), bytes.NewReader(snapshot))
			// Pebble handles a failed compaction itself: it is fatal or retried.
			_ = pebbleOf(db).Compact(context.Background(), []byte{0}, []byte{255}, false)
			done(err)
		}()
	})
	if err == nil {
		err = f.await(func(done func(error)) { f.g.Checkpoint(done) })
	}
	if err == nil {
		err = f.await(func(done func(error)) { go func() { done(db.Close()) }() })
	}
	return err
}

// suffers runs the workload with one fault, restarts the store if that was fatal, and simulates a
// power loss. It reports whether the fault was triggered.
func suffers(t *testing.T, snapshot []byte, kind errorfs.OpKind, nth int64, way syscall.Errno, keep int) (met bool) {
	t.Helper()
	f := &faulted{rig: &rig{t: t, log: newToyLog(), rng: newRNG(uint64(nth))}, disk: pagecache.New(uint64(nth))}
	f.disk.Keep = keep
	var seen atomic.Int64
	f.disk.FailWith(func(op errorfs.Op) error {
		if ways[op.Kind] == nil {
			t.Errorf("calls of kind %d are made, and no way is known for them to fail", op.Kind)
		}
		if op.Kind == kind && seen.Add(1) == nth {
			return way
		}
		return nil
	})
	for range 2 {
		err := f.start()
		if err == nil {
			err = f.lives(snapshot)
		}
		if err == nil {
			break
		}
		f.disk = f.disk.Restart()
	}
	recovers(t, crash{
		name:    fmt.Sprintf("%v %d fails with %v, %d%% kept", kind, nth, way, keep),
		fs:      f.disk.Cut(),
		durable: f.durable,
		log:     f.log,
	})
	return seen.Load() >= nth
}

// stride returns how many file system calls to skip before the next one that is made to fail. The
// number grows, because later calls are much alike.
func stride(nth int64) int64 {
	if *allFaults {
		return 1
	}
	return 1 + nth/3
}

// Each file system call of a workload fails once. The store either continues, or is reopened with
// the page cache that the failed process left. Then the host loses power.
func TestNoDiskFaultLosesDataThatTheStoreOrTheLogHas(t *testing.T) {
	source := newRig(t, vfs.NewMem(), 7)
	source.random(30, 60)
	snapshot := source.stream()
	cases := 0
	for kind, errnos := range ways {
		for nth := int64(1); ; nth += stride(nth) {
			some := errnos
			if !*allFaults {
				some = errnos[nth%int64(len(errnos)):][:1]
			}
			met := false
			for i, way := range some {
				met = suffers(t, snapshot, kind, nth, way, 50*((int(nth)+i)%3)) || met
				cases++
			}
			if !met {
				break
			}
		}
	}
	t.Logf("%d faults, none lost anything", cases)
}
