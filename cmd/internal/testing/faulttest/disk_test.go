package faulttest

import (
	"errors"
	"io"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// keeps are the percentages of unsynced bytes that survive a power cut.
var keeps = []int{0, 50, 100}

// syncHold delays the sync at which the power is cut, so that a confirm that wrongly does not wait
// for the disk is more likely to reach its client. A correct node passes with any value. The
// simulation proves in simulated time that confirms wait for their syncs.
const syncHold = 2 * time.Millisecond

var errDisk = errors.New("input/output error")

// power is a lock that all disks of a cluster share. While it is held, none of them can sync.
type power struct {
	sync.RWMutex // read-held by syncs
}

// disk is a node's disk in memory.
type disk struct {
	mem   *vfs.MemFS
	power *power
	locks atomic.Int64 // the number of files that a node has locked

	mu     sync.Mutex
	onSync func(file string)      // called before each sync, outside all locks; may be nil
	fault  func(errorfs.Op) error // injects errors into writes and syncs; may be nil
	files  map[string]*file       // the newest handle of each name
}

func newDisk(p *power, mem *vfs.MemFS) *disk {
	return &disk{mem: mem, power: p, files: map[string]*file{}}
}

func isSync(k errorfs.OpKind) bool {
	return k == errorfs.OpFileSync || k == errorfs.OpFileSyncData || k == errorfs.OpFileSyncTo
}

// fs is the file system that a node sees.
func (d *disk) fs() vfs.FS {
	return &fileSystem{d: d, FS: errorfs.Wrap(d.mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if isSync(op.Kind) || op.Kind.ReadOrWrite() != errorfs.OpIsWrite || op.Kind == errorfs.OpFileClose {
			return nil
		}
		return d.faultOf(op)
	}))}
}

// fileSystem makes each sync atomic with respect to power cuts: it either completes before a cut or
// has not begun. This matters because clients can observe that a sync has completed.
type fileSystem struct {
	vfs.FS
	d *disk
}

type file struct {
	vfs.File
	d    *disk
	name string // the current name, after any renames; guarded by d.mu
}

func (f *fileSystem) wrap(name string) func(vfs.File, error) (vfs.File, error) {
	return func(in vfs.File, err error) (vfs.File, error) {
		if err != nil {
			return nil, err
		}
		out := &file{in, f.d, name}
		f.d.mu.Lock()
		defer f.d.mu.Unlock()
		f.d.files[name] = out
		return out, nil
	}
}

// Unwrap implements vfs.FS. It hides the file system below, so that the data directory is locked
// through Lock.
func (f *fileSystem) Unwrap() vfs.FS { return nil }

// Lock implements vfs.FS.
func (f *fileSystem) Lock(name string) (io.Closer, error) {
	held, err := f.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	f.d.locks.Add(1)
	return lock{held, f.d}, nil
}

// lock is the lock of a file, which its disk counts until it is closed.
type lock struct {
	io.Closer
	d *disk
}

func (l lock) Close() error {
	defer l.d.locks.Add(-1)
	return l.Closer.Close()
}

// unlocked reports whether no node uses the disk. A node releases its data directory last.
func (d *disk) unlocked() bool { return d.locks.Load() == 0 }

// Rename implements vfs.FS. It also renames the open handle, because the log turns an open spare
// file into a segment.
func (f *fileSystem) Rename(from, to string) error {
	if err := f.FS.Rename(from, to); err != nil {
		return err
	}
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	if moved := f.d.files[from]; moved != nil {
		delete(f.d.files, from)
		f.d.files[to], moved.name = moved, to
	}
	return nil
}

// GetDiskUsage implements vfs.FS. It reports either no free space or plenty. The store calls it
// before retrying a write that failed on a full disk.
func (f *fileSystem) GetDiskUsage(string) (vfs.DiskUsage, error) {
	const size = 1 << 40
	if f.d.full() {
		return vfs.DiskUsage{TotalBytes: size, UsedBytes: size}, nil
	}
	return vfs.DiskUsage{TotalBytes: size, AvailBytes: size}, nil
}

// Create implements vfs.FS.
func (f *fileSystem) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.wrap(name)(f.FS.Create(name, c))
}

func (f *fileSystem) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return f.wrap(name)(f.FS.Open(name, o...))
}

func (f *fileSystem) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return f.wrap(name)(f.FS.OpenReadWrite(name, c, o...))
}

func (f *fileSystem) OpenDir(name string) (vfs.File, error) { return f.wrap(name)(f.FS.OpenDir(name)) }

func (f *fileSystem) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.wrap(to)(f.FS.ReuseForWrite(from, to, c))
}

// Sync implements vfs.File.
func (f *file) Sync() error { return f.sync(errorfs.OpFileSync, f.File.Sync) }

func (f *file) SyncData() error { return f.sync(errorfs.OpFileSyncData, f.File.SyncData) }

func (f *file) SyncTo(length int64) (full bool, err error) {
	err = f.sync(errorfs.OpFileSyncTo, func() (err error) {
		full, err = f.File.SyncTo(length)
		return err
	})
	return full, err
}

func (f *file) sync(kind errorfs.OpKind, do func() error) error {
	f.d.mu.Lock()
	name := f.name
	f.d.mu.Unlock()
	f.d.beforeSync(name)
	op := errorfs.Op{Kind: kind, Path: name}
	f.d.power.RLock()
	if f.d.faulty() {
		f.d.power.RUnlock() // the injected fault may block forever
		if err := f.d.faultOf(op); err != nil {
			return err
		}
		f.d.power.RLock()
	}
	defer f.d.power.RUnlock()
	return do()
}

func (d *disk) faulty() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fault != nil
}

func (d *disk) faultOf(op errorfs.Op) error {
	d.mu.Lock()
	f := d.fault
	d.mu.Unlock()
	if f == nil {
		return nil
	}
	return f(op)
}

// full reports whether writes currently fail with ENOSPC.
func (d *disk) full() bool {
	return errors.Is(d.faultOf(errorfs.Op{Kind: errorfs.OpFileWrite, Path: logDir + "/any"}), syscall.ENOSPC)
}

func (d *disk) beforeSync(file string) {
	d.mu.Lock()
	f := d.onSync
	d.mu.Unlock()
	if f != nil {
		f(file)
	}
}

// watch registers f to be called before each sync, with the file's name.
func (d *disk) watch(f func(file string)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.onSync = f
}

// breakWith makes writes and syncs fail with the error that f returns. nil repairs the disk.
func (d *disk) breakWith(f func(errorfs.Op) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fault = f
}

// die fails the writes to a disk whose content was already copied for a simulated power cut.
// Pebble's manifest is spared: Pebble expects the process to end after such a failure, and may
// panic if it continues.
func (d *disk) die() {
	d.breakWith(func(op errorfs.Op) error {
		if strings.Contains(op.Path, "MANIFEST") {
			return nil
		}
		return errDisk
	})
}

// freeze is called when a node's process would have exited. If the disk is broken, it blocks the
// store's further writes and returns true. A store that has called Fatal cannot be closed, and
// would otherwise retry forever.
func (d *disk) freeze() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault == nil {
		return false
	}
	d.fault = func(op errorfs.Op) error {
		if ofStore(op.Path) {
			select {}
		}
		return errDisk
	}
	return true
}

// noRoom simulates a full disk: operations that need space fail with ENOSPC.
func noRoom(op errorfs.Op) error {
	switch op.Kind {
	case errorfs.OpCreate, errorfs.OpFilePreallocate, errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpMkdirAll, errorfs.OpLink:
		return syscall.ENOSPC
	}
	return nil
}

// clone returns the disk's content after a power cut. The caller holds the power lock.
func (d *disk) clone(keep int, rng *rand.Rand) *vfs.MemFS {
	return d.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keep, RNG: rng})
}

// ofLog reports whether a file is one of the log's.
func ofLog(file string) bool { return path.Dir(file) == logDir || file == logDir }

// ofStore reports whether a file is one of the store's.
func ofStore(file string) bool { return strings.HasPrefix(file, storeDir) }
