package pagecache

import (
	"errors"
	"io"
	"os"
	"path"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// file is an open file of a Disk.
type file struct {
	disk *Disk
	node *node
	name string // the path by which it was opened
	at   int64  // the offset of the next Read or Write
}

// Read implements vfs.File, as do the following.
func (f *file) Read(b []byte) (int, error) {
	n, err := f.read(errorfs.OpFileRead, b, f.at)
	f.at += int64(n)
	if n > 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

func (f *file) ReadAt(b []byte, at int64) (int, error) { return f.read(errorfs.OpFileReadAt, b, at) }

func (f *file) read(kind errorfs.OpKind, b []byte, at int64) (n int, err error) {
	if err := f.disk.ask(kind, f.name, at); err != nil {
		return 0, err
	}
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if f.node.names != nil {
		return 0, syscall.EISDIR
	}
	n = f.node.data.read(b, int(at))
	if n < len(b) {
		err = io.EOF
	}
	return n, err
}

func (f *file) Write(b []byte) (int, error) {
	n, err := f.write(errorfs.OpFileWrite, b, f.at)
	f.at += int64(n)
	return n, err
}

func (f *file) WriteAt(b []byte, at int64) (int, error) { return f.write(errorfs.OpFileWriteAt, b, at) }

func (f *file) write(kind errorfs.OpKind, b []byte, at int64) (int, error) {
	err := f.disk.ask(kind, f.name, at)
	if err != nil {
		b = b[:len(b)/2]
	}
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if err := f.extend(int(at) + len(b)); err != nil {
		return 0, err
	}
	if !f.disk.readOnly {
		f.node.write(b, at)
	}
	return len(b), err
}

func (f *file) Sync() error { return f.sync(errorfs.OpFileSync) }

func (f *file) SyncData() error { return f.sync(errorfs.OpFileSyncData) }

func (f *file) sync(kind errorfs.OpKind) error {
	err := f.disk.ask(kind, f.name, 0)
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	switch {
	case f.node.names == nil && err == nil:
		f.node.writeBack(func() bool { return true })
	case f.node.names == nil:
		f.node.writeBack(f.disk.survives)
	case err == nil:
		f.node.past = nil
	default:
		f.disk.readOnly = true
	}
	return err
}

func (f *file) SyncTo(int64) (full bool, err error) {
	return false, f.disk.ask(errorfs.OpFileSyncTo, f.name, 0)
}

func (f *file) Preallocate(int64, int64) error {
	return f.disk.ask(errorfs.OpFilePreallocate, f.name, 0)
}

func (f *file) Close() error { return f.disk.ask(errorfs.OpFileClose, f.name, 0) }

func (f *file) Stat() (info vfs.FileInfo, err error) {
	if err := f.disk.ask(errorfs.OpFileStat, f.name, 0); err != nil {
		return nil, err
	}
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return f.node.info(f.name), nil
}

func (f *file) Prefetch(int64, int64) error { return nil }

func (f *file) Fd() uintptr { return vfs.InvalidFd }

// info is the result of Stat.
type info struct {
	name     string
	size     int64
	folder   bool
	modified time.Time
}

func (n *node) info(name string) info {
	return info{path.Base(name), int64(n.data.size), n.names != nil, n.modified}
}

func (i info) Name() string       { return i.name }
func (i info) Size() int64        { return i.size }
func (i info) ModTime() time.Time { return i.modified }
func (i info) IsDir() bool        { return i.folder }
func (i info) Sys() any           { return nil }

func (i info) Mode() os.FileMode {
	if i.folder {
		return os.ModeDir | 0o755
	}
	return 0o644
}

func (i info) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
