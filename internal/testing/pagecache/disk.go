package pagecache

import (
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// Disk is a disk and its page cache. See the package's documentation.
type Disk struct {
	// Keep is the percentage of unsynced pages that reach the disk anyway. Set it before use.
	Keep int

	mu       sync.Mutex // guards what follows, and all nodes
	rng      *rand.Rand
	root     *node
	capacity capacity
	locks    map[*node]bool
	readOnly bool // a folder's sync has failed
	fail     func(errorfs.Op) error
	delay    func(errorfs.Op)
}

var _ vfs.FS = (*Disk)(nil)

// New returns an empty disk. The seed determines which unsynced data survives.
func New(seed uint64) *Disk {
	return &Disk{rng: rand.New(rand.NewPCG(seed, 3)), root: newFolder(), locks: map[*node]bool{}}
}

// FailWith fails every call for which f returns an error. nil ends the failures. f may be called by
// several goroutines at once.
func (d *Disk) FailWith(f func(errorfs.Op) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail = f
}

// DelayWith calls f before every call, so that f can let time pass. f may be called by several
// goroutines at once.
func (d *Disk) DelayWith(f func(errorfs.Op)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay = f
}

// Repair ends all failures, and makes a read-only file system writable again.
func (d *Disk) Repair() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail = nil
	d.readOnly = false
}

// ask returns the error to inject into a call, or nil.
func (d *Disk) ask(kind errorfs.OpKind, name string, offset int64) error {
	d.mu.Lock()
	f, delay, readOnly := d.fail, d.delay, d.readOnly
	d.mu.Unlock()
	op := errorfs.Op{Kind: kind, Path: name, Offset: offset}
	if delay != nil {
		delay(op)
	}
	if readOnly && kind.ReadOrWrite() == errorfs.OpIsWrite && kind != errorfs.OpFileClose {
		return &os.PathError{Op: "change", Path: name, Err: syscall.EROFS}
	}
	if f == nil {
		return nil
	}
	if err := f(op); err != nil {
		return &os.PathError{Op: "call", Path: name, Err: err}
	}
	return nil
}

// do runs f under d.mu, unless an error is injected into the call.
func (d *Disk) do(kind errorfs.OpKind, name string, f func() error) error {
	if err := d.ask(kind, name, 0); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := f(); err != nil {
		return &os.PathError{Op: "call", Path: name, Err: err}
	}
	return nil
}

// find returns the file or directory at a path, or nil. d.mu is held.
func (d *Disk) find(name string) *node {
	n := d.root
	for part := range strings.SplitSeq(name, "/") {
		if part == "" || part == "." {
			continue
		}
		if n = n.names[part]; n == nil {
			return nil
		}
	}
	return n
}

// parent returns a path's directory and its last element. d.mu is held.
func (d *Disk) parent(name string) (folder *node, base string, err error) {
	if folder = d.find(path.Dir(name)); folder == nil || folder.names == nil {
		return nil, "", syscall.ENOENT
	}
	return folder, path.Base(name), nil
}

// put links the file or directory n at a path, or unlinks the path if n is nil. d.mu is held.
func (d *Disk) put(name string, n *node) error {
	folder, base, err := d.parent(name)
	if err != nil {
		return err
	}
	d.capacity.used = 0
	folder.change(func(names map[string]*node) {
		if names[base] = n; n == nil {
			delete(names, base)
		}
	})
	return nil
}

func (d *Disk) open(kind errorfs.OpKind, name string, options []vfs.OpenOption, get func() (*node, error)) (vfs.File, error) {
	f := &file{disk: d, name: name}
	err := d.do(kind, name, func() (err error) {
		f.node, err = get()
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, o := range options {
		o.Apply(f)
	}
	return f, nil
}

// Create implements vfs.FS, as do the following.
func (d *Disk) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	return d.open(errorfs.OpCreate, name, nil, func() (*node, error) {
		n := newFile()
		return n, d.put(name, n)
	})
}

func (d *Disk) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return d.open(errorfs.OpOpen, name, o, func() (*node, error) { return d.existing(name) })
}

func (d *Disk) existing(name string) (*node, error) {
	if n := d.find(name); n != nil {
		return n, nil
	}
	return nil, syscall.ENOENT
}

func (d *Disk) OpenReadWrite(name string, _ vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return d.open(errorfs.OpOpen, name, o, func() (*node, error) {
		if n := d.find(name); n != nil {
			return n, nil
		}
		n := newFile()
		return n, d.put(name, n)
	})
}

func (d *Disk) OpenDir(name string) (vfs.File, error) {
	return d.open(errorfs.OpOpenDir, name, nil, func() (*node, error) { return d.existing(name) })
}

func (d *Disk) ReuseForWrite(from, to string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	return d.open(errorfs.OpReuseForWrite, from, nil, func() (*node, error) {
		if err := d.move(from, to); err != nil {
			return nil, err
		}
		return d.find(to), nil
	})
}

func (d *Disk) Link(from, to string) error {
	return d.do(errorfs.OpLink, from, func() error {
		n, err := d.existing(from)
		if err == nil && d.find(to) != nil {
			err = syscall.EEXIST
		}
		if err != nil {
			return err
		}
		return d.put(to, n)
	})
}

func (d *Disk) Rename(from, to string) error {
	return d.do(errorfs.OpRename, from, func() error { return d.move(from, to) })
}

func (d *Disk) move(from, to string) error {
	n, err := d.existing(from)
	if err != nil || path.Clean(from) == path.Clean(to) {
		return err
	}
	if path.Dir(from) != path.Dir(to) {
		return errors.Join(d.put(to, n), d.put(from, nil))
	}
	d.capacity.used = 0
	folder, base, err := d.parent(to)
	if err == nil {
		folder.change(func(names map[string]*node) {
			names[base] = n
			delete(names, path.Base(from))
		})
	}
	return err
}

func (d *Disk) Remove(name string) error {
	return d.do(errorfs.OpRemove, name, func() error {
		n, err := d.existing(name)
		if err == nil && len(n.names) > 0 {
			err = syscall.ENOTEMPTY
		}
		if err != nil {
			return err
		}
		return d.put(name, nil)
	})
}

func (d *Disk) RemoveAll(name string) error {
	return d.do(errorfs.OpRemoveAll, name, func() error {
		if d.find(name) == nil {
			return nil
		}
		return d.put(name, nil)
	})
}

func (d *Disk) MkdirAll(name string, _ os.FileMode) error {
	return d.do(errorfs.OpMkdirAll, name, func() error {
		n := d.root
		for part := range strings.SplitSeq(name, "/") {
			if part == "" || part == "." {
				continue
			}
			if n.names == nil {
				return syscall.ENOTDIR
			}
			if n.names[part] == nil {
				n.change(func(names map[string]*node) { names[part] = newFolder() })
			}
			n = n.names[part]
		}
		return nil
	})
}

func (d *Disk) Lock(name string) (io.Closer, error) {
	var n *node
	err := d.do(errorfs.OpLock, name, func() error {
		if n = d.find(name); d.locks[n] {
			return syscall.EAGAIN
		}
		if n == nil {
			n = newFile()
			if err := d.put(name, n); err != nil {
				return err
			}
		}
		d.locks[n] = true
		return nil
	})
	if err != nil {
		return nil, err
	}
	return unlock(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.locks, n)
	}), nil
}

type unlock func()

func (u unlock) Close() error {
	u()
	return nil
}

func (d *Disk) List(name string) (names []string, err error) {
	err = d.do(errorfs.OpList, name, func() error {
		n, err := d.existing(name)
		if err == nil {
			names = slices.Sorted(maps.Keys(n.names))
		}
		return err
	})
	return names, err
}

func (d *Disk) Stat(name string) (info vfs.FileInfo, err error) {
	err = d.do(errorfs.OpStat, name, func() error {
		n, err := d.existing(name)
		if err == nil {
			info = n.info(name)
		}
		return err
	})
	return info, err
}

func (d *Disk) PathBase(p string) string           { return path.Base(p) }
func (d *Disk) PathJoin(elements ...string) string { return path.Join(elements...) }
func (d *Disk) PathDir(p string) string            { return path.Dir(p) }
func (d *Disk) Unwrap() vfs.FS                     { return nil }
