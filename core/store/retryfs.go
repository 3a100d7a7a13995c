package store

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
)

// A call that fails because the disk or a quota is full, or file descriptors are exhausted, is
// retried until it succeeds. Pebble by itself would retry a flush in a loop, and treat a failed
// manifest write as fatal. Compactions are the exception: see space.go.

// shortagePause is the wait before retrying a call that found no disk space or file descriptor.
const shortagePause = 100 * time.Millisecond

// closingPause delays such a failure while the store closes. Until Pebble is closed too, it repeats
// the flush or compaction without a pause of its own.
const closingPause = 10 * time.Millisecond

// retryFS is a file system that retries calls while disk space or file descriptors are exhausted.
// It never retries a sync, because a failed sync may have discarded the unwritten data.
type retryFS struct {
	vfs.FS
	d *DB
}

// retry calls do again for as long as it fails for lack of disk space or file descriptors. It does
// not retry while the store is opening or closing.
func (d *DB) retry(do func() error) error {
	for told := false; ; told = true {
		err := do()
		short := shortage(err)
		if short == nil || !d.opened.Load() {
			return err
		}
		if d.closingNow() {
			time.Sleep(closingPause)
			return err
		}
		if durable.IsFull(err) {
			d.o.Disk.Failed(0)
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

// shortage returns an error if err means that disk space or file descriptors are exhausted, and nil
// otherwise.
func shortage(err error) error {
	if durable.IsFull(err) {
		return err
	}
	return durable.OutOfFiles(err)
}

func (p retryFS) file(get func() (vfs.File, error)) (f vfs.File, err error) {
	err = p.d.retry(func() error {
		f, err = get()
		return err
	})
	if err != nil {
		return nil, err
	}
	return retryFile{f, p.d}, nil
}

// Create implements vfs.FS.
func (p retryFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if c == compactionCategory {
		return p.createForCompaction(name)
	}
	f, err := p.file(func() (vfs.File, error) { return p.FS.Create(name, c) })
	if err == nil && strings.HasPrefix(p.PathBase(name), manifestPrefix) && p.PathJoin(p.d.dir, p.PathBase(name)) == name {
		f = &summedManifest{File: f, d: p.d, written: manifestSum{path: name}}
	}
	return f, err
}

// Open implements vfs.FS.
func (p retryFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return p.file(func() (vfs.File, error) { return tableFS{p.FS}.Open(name, o...) })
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
	return directory{f, p.d, name}, nil
}

// ReuseForWrite implements vfs.FS.
func (p retryFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return p.file(func() (vfs.File, error) { return p.FS.ReuseForWrite(from, to, c) })
}

// Link implements vfs.FS.
func (p retryFS) Link(from, to string) error {
	return p.d.retry(func() error { return p.FS.Link(from, to) })
}

// Rename implements vfs.FS.
func (p retryFS) Rename(from, to string) error {
	return p.d.retry(func() error { return p.FS.Rename(from, to) })
}

// Remove implements vfs.FS. Some file systems need free space even to delete a file.
func (p retryFS) Remove(name string) error {
	return p.d.retry(func() error { return p.FS.Remove(name) })
}

// MkdirAll implements vfs.FS.
func (p retryFS) MkdirAll(dir string, perm os.FileMode) error {
	return p.d.retry(func() error { return p.FS.MkdirAll(dir, perm) })
}

// List implements vfs.FS.
func (p retryFS) List(dir string) (names []string, err error) {
	err = p.d.retry(func() error {
		names, err = p.FS.List(dir)
		return err
	})
	return names, err
}

// GetDiskUsage implements vfs.FS. It turns failures into ErrUnsupported, because Pebble uses the
// result only for pacing, but would report a failure as a background error.
func (p retryFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	u, err := p.FS.GetDiskUsage(path)
	if err != nil {
		return u, vfs.ErrUnsupported
	}
	return u, nil
}

// Unwrap implements vfs.FS.
func (p retryFS) Unwrap() vfs.FS { return p.FS }

// directory is an open directory that hides sync errors from Pebble, which would panic.
type directory struct {
	vfs.File
	d    *DB
	name string
}

// Sync implements vfs.File. It always returns nil. An error fails the store instead, so that later
// successes of Pebble are ignored.
func (f directory) Sync() error {
	err := f.File.Sync()
	if err == nil {
		return nil
	}
	err = fmt.Errorf("fsync of the directory %s: %w", f.name, err)
	if f.d.opened.Load() {
		f.d.fail(err)
	} else {
		f.d.end(err) // open returns the error
	}
	return nil
}

type retryFile struct {
	vfs.File
	d *DB
}

// Write implements vfs.File. A retry continues after the bytes already written.
func (f retryFile) Write(b []byte) (n int, err error) {
	err = f.d.retry(func() error {
		m, err := f.File.Write(b[n:])
		n += m
		return err
	})
	return n, err
}

// WriteAt implements vfs.File.
func (f retryFile) WriteAt(b []byte, offset int64) (n int, err error) {
	err = f.d.retry(func() error {
		n, err = f.File.WriteAt(b, offset)
		return err
	})
	return n, err
}

// Preallocate implements vfs.File.
func (f retryFile) Preallocate(offset, length int64) error {
	return f.d.retry(func() error { return f.File.Preallocate(offset, length) })
}

// silenceMax is how long a file system call may hang before the store fails.
const silenceMax = time.Minute

// watched adds a watchdog to fs: a modifying call that hangs for silenceMax ends the process.
func (d *DB) watched(fs vfs.FS) (vfs.FS, io.Closer) {
	return vfs.WithDiskHealthChecks(fs, silenceMax, nil, func(slow vfs.DiskSlowInfo) {
		d.fail(fmt.Errorf("the disk has not responded for %v: %v of %s", slow.Duration.Round(time.Second), slow.OpType, slow.Path))
	})
}
