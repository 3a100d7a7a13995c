package datadir

import (
	"io"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
)

// ReadOnly returns the file system on which a tool that only reads must open a data directory. Every change
// fails with EROFS, and Open repairs small files only in memory. A nil fs is the operating system's.
func ReadOnly(fs vfs.FS) vfs.FS { return readOnlyFS{orDefault(fs), vfs.NewMem()} }

type readOnlyFS struct {
	vfs.FS
	repaired *vfs.MemFS // the small files that were restored from their copies, by their escaped paths
}

func refuse(op, name string) error { return &os.PathError{Op: op, Path: name, Err: syscall.EROFS} }

func (fs readOnlyFS) isRepaired(name string) bool {
	_, err := fs.repaired.Stat(url.PathEscape(name))
	return err == nil
}

// Unwrap implements vfs.FS.
func (fs readOnlyFS) Unwrap() vfs.FS { return fs.FS }

// Open implements vfs.FS.
func (fs readOnlyFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	if fs.isRepaired(name) {
		return fs.repaired.Open(url.PathEscape(name))
	}
	return fs.FS.Open(name, options...)
}

// Stat implements vfs.FS.
func (fs readOnlyFS) Stat(name string) (vfs.FileInfo, error) {
	if fs.isRepaired(name) {
		return fs.repaired.Stat(url.PathEscape(name))
	}
	return fs.FS.Stat(name)
}

// Create implements vfs.FS. It accepts only the next version of a file that has a second copy.
func (fs readOnlyFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	replaces := func(small string) bool { return strings.HasSuffix(name, small+".next") }
	if !slices.ContainsFunc(slices.Concat(plainCopiedNames, copiedNames), replaces) {
		return nil, refuse("create", name)
	}
	return fs.repaired.Create(url.PathEscape(name), category)
}

// Rename implements vfs.FS.
func (fs readOnlyFS) Rename(from, to string) error {
	if !fs.isRepaired(from) {
		return refuse("rename", from)
	}
	return durable.Rename(fs.repaired, url.PathEscape(from), url.PathEscape(to))
}

// Lock implements vfs.FS. It locks nothing, because it would have to create the file. The lock of the
// whole directory keeps other processes out.
func (readOnlyFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// Link implements vfs.FS.
func (readOnlyFS) Link(_, to string) error { return refuse("link", to) }

// Remove implements vfs.FS.
func (readOnlyFS) Remove(name string) error { return refuse("remove", name) }

// RemoveAll implements vfs.FS.
func (readOnlyFS) RemoveAll(name string) error { return refuse("remove", name) }

// MkdirAll implements vfs.FS.
func (readOnlyFS) MkdirAll(name string, _ os.FileMode) error { return refuse("mkdir", name) }

// OpenReadWrite implements vfs.FS.
func (readOnlyFS) OpenReadWrite(name string, _ vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	return nil, refuse("open", name)
}

// ReuseForWrite implements vfs.FS.
func (readOnlyFS) ReuseForWrite(from, _ string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	return nil, refuse("rename", from)
}
