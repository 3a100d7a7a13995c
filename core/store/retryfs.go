package store

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
)

// A disk or a quota that is full, and file descriptors that are used up, are not the end: the call
// that met them waits until it succeeds. Pebble itself would try a flush again and again, and call
// a manifest that it cannot write fatal.

// shortagePause is the time between two tries.
const shortagePause = 100 * time.Millisecond

// retryFS is a file system whose calls wait out shortages. A sync is not made again: what it did
// not write is lost to the file.
type retryFS struct {
	vfs.FS
	d *DB
}

// patiently does something until it does not fail for a shortage, or the store closes. An opening
// does not wait: it fails.
func (d *DB) patiently(do func() error) error {
	for told := false; ; told = true {
		err := do()
		short := shortage(err)
		if short == nil || !d.opened.Load() || d.closingNow() {
			return err
		}
		if !told && d.o.Logger != nil {
			d.o.Logger.Warn("the store is waiting for disk space or file descriptors", "directory", d.dir, "error", short)
		}
		if d.o.NoSpace != nil {
			d.o.NoSpace(short)
		}
		d.pause(shortagePause)
	}
}

// shortage answers what there is too little of, nil if that is not why a call failed.
func shortage(err error) error {
	if durable.IsFull(err) {
		return err
	}
	return durable.OutOfFiles(err)
}

func (p retryFS) file(get func() (vfs.File, error)) (f vfs.File, err error) {
	err = p.d.patiently(func() error {
		f, err = get()
		return err
	})
	if err != nil {
		return nil, err
	}
	return retryFile{f, p.d}, nil
}

// Create implements vfs.FS, as do the following.
func (p retryFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return p.file(func() (vfs.File, error) { return p.FS.Create(name, c) })
}

// Open implements vfs.FS.
func (p retryFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return p.file(func() (vfs.File, error) { return p.FS.Open(name, o...) })
}

// OpenReadWrite implements vfs.FS.
func (p retryFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return p.file(func() (vfs.File, error) { return p.FS.OpenReadWrite(name, c, o...) })
}

// OpenDir implements vfs.FS.
func (p retryFS) OpenDir(name string) (vfs.File, error) {
	f, err := p.file(func() (vfs.File, error) { return p.FS.OpenDir(name) })
	if err != nil {
		return nil, err
	}
	return folder{f, p.d, name}, nil
}

// ReuseForWrite implements vfs.FS.
func (p retryFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return p.file(func() (vfs.File, error) { return p.FS.ReuseForWrite(from, to, c) })
}

// Link implements vfs.FS.
func (p retryFS) Link(from, to string) error {
	return p.d.patiently(func() error { return p.FS.Link(from, to) })
}

// Rename implements vfs.FS.
func (p retryFS) Rename(from, to string) error {
	return p.d.patiently(func() error { return p.FS.Rename(from, to) })
}

// Remove implements vfs.FS: some file systems need room to make room.
func (p retryFS) Remove(name string) error {
	return p.d.patiently(func() error { return p.FS.Remove(name) })
}

// MkdirAll implements vfs.FS.
func (p retryFS) MkdirAll(dir string, perm os.FileMode) error {
	return p.d.patiently(func() error { return p.FS.MkdirAll(dir, perm) })
}

// List implements vfs.FS.
func (p retryFS) List(dir string) (names []string, err error) {
	err = p.d.patiently(func() error {
		names, err = p.FS.List(dir)
		return err
	})
	return names, err
}

// GetDiskUsage implements vfs.FS. Pebble only paces itself by the answer, and would call a failure
// its own.
func (p retryFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	u, err := p.FS.GetDiskUsage(path)
	if err != nil {
		return u, vfs.ErrUnsupported
	}
	return u, nil
}

// Unwrap implements vfs.FS.
func (p retryFS) Unwrap() vfs.FS { return p.FS }

// folder is an open folder. Where its names cannot be synced Pebble would panic.
type folder struct {
	vfs.File
	d    *DB
	name string
}

// Sync implements vfs.File. It has no error: after one the store has failed, and no answer of
// Pebble's counts any more.
func (f folder) Sync() error {
	err := f.File.Sync()
	if err == nil {
		return nil
	}
	err = fmt.Errorf("fsync of the directory %s: %w", f.name, err)
	if f.d.opened.Load() {
		f.d.fail(err)
	} else {
		f.d.end(err) // it is open's to tell
	}
	return nil
}

type retryFile struct {
	vfs.File
	d *DB
}

// Write implements vfs.File. What a try has written is not written again.
func (f retryFile) Write(b []byte) (n int, err error) {
	err = f.d.patiently(func() error {
		m, err := f.File.Write(b[n:])
		n += m
		return err
	})
	return n, err
}

// WriteAt implements vfs.File.
func (f retryFile) WriteAt(b []byte, offset int64) (n int, err error) {
	err = f.d.patiently(func() error {
		n, err = f.File.WriteAt(b, offset)
		return err
	})
	return n, err
}

// Preallocate implements vfs.File.
func (f retryFile) Preallocate(offset, length int64) error {
	return f.d.patiently(func() error { return f.File.Preallocate(offset, length) })
}

// silenceMax is how long one call may take before the disk is given up.
const silenceMax = time.Minute

// watched has a file system's calls that change something watched: one that neither succeeds nor
// fails ends the process.
func (d *DB) watched(fs vfs.FS) (vfs.FS, io.Closer) {
	return vfs.WithDiskHealthChecks(fs, silenceMax, nil, func(slow vfs.DiskSlowInfo) {
		d.fail(fmt.Errorf("the disk has not responded for %v: %v of %s", slow.Duration.Round(time.Second), slow.OpType, slow.Path))
	})
}
