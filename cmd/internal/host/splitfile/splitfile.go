package splitfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// PartBytes returns the size of a part that begins at an offset. It is a small share of the file.
func PartBytes(offset int64) int64 { return min(max(offset/64, 256<<10), 64<<20) }

// FS is a file system whose Create, Open, OpenReadWrite, Remove and RemoveAll work on split files.
type FS struct {
	vfs.FS
	// Consumes makes the files from Open remove each part but the last once it has been read.
	Consumes bool
}

// Create implements vfs.FS.
func (fs FS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := fs.Remove(name); err != nil {
		return nil, err
	}
	return fs.OpenReadWrite(name, category)
}

// OpenReadWrite implements vfs.FS. The file must be read to its end before it is written.
func (fs FS) OpenReadWrite(name string, category vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	return start(&file{fs: fs.FS, name: name, open: func(part string) (vfs.File, error) { return fs.FS.OpenReadWrite(part, category) }})
}

// Open implements vfs.FS.
func (fs FS) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	return start(&file{fs: fs.FS, name: name, open: fs.openPart, consumes: fs.Consumes})
}

func (fs FS) openPart(name string) (vfs.File, error) { return fs.FS.Open(name) }

// Remove removes all parts of a file. There may be none.
func (fs FS) Remove(name string) error {
	dir := fs.PathDir(name)
	base := fs.PathBase(name)
	names, err := fs.List(dir)
	for _, part := range names {
		if part == base || strings.HasPrefix(part, base+".") {
			err = errors.Join(err, fs.FS.Remove(fs.PathJoin(dir, part)))
		}
	}
	return err
}

// RemoveAll is Remove.
func (fs FS) RemoveAll(name string) error { return fs.Remove(name) }

// file is an open split file. The methods that it does not define act on the current part.
type file struct {
	vfs.File
	fs       vfs.FS
	name     string
	open     func(part string) (vfs.File, error)
	consumes bool
	first    int64 // the offset of the current part
	offset   int64 // of the next byte to read or write
	failed   error // of the sync of an earlier part
}

func start(f *file) (_ vfs.File, err error) {
	if f.File, err = f.open(f.name); err != nil {
		return nil, err
	}
	return f, nil
}

func (f *file) part(offset int64) string {
	if offset == 0 {
		return f.name
	}
	return fmt.Sprintf("%s.%d", f.name, offset)
}

// advance makes the part that begins at f.offset the current one.
func (f *file) advance() error {
	next, err := f.open(f.part(f.offset))
	if err != nil {
		return err
	}
	err = f.File.Close()
	if f.consumes {
		err = errors.Join(err, f.fs.Remove(f.part(f.first)))
	}
	f.File = next
	f.first = f.offset
	return err
}

func (f *file) Read(b []byte) (int, error) {
	n, err := f.File.Read(b)
	f.offset += int64(n)
	if !errors.Is(err, io.EOF) || f.offset == f.first {
		return n, err
	}
	if _, err := f.fs.Stat(f.part(f.offset)); errors.Is(err, os.ErrNotExist) {
		return n, io.EOF
	}
	if err := f.advance(); err != nil || n > 0 {
		return n, err
	}
	return f.Read(b)
}

func (f *file) Write(b []byte) (int, error) {
	if f.offset-f.first >= PartBytes(f.first) {
		if f.failed = f.Sync(); f.failed != nil {
			return 0, f.failed
		}
		if err := f.fs.RemoveAll(f.part(f.offset)); err != nil { // a crash may have lost the part before it
			return 0, err
		}
		if err := f.advance(); err != nil {
			return 0, err
		}
	}
	n, err := f.File.WriteAt(b, f.offset-f.first)
	f.offset += int64(n)
	return n, err
}

func (f *file) WriteAt(b []byte, offset int64) (int, error) {
	if offset != f.offset {
		return 0, fmt.Errorf("%s: a write at %d, and not at its end: %w", f.name, offset, errors.ErrUnsupported)
	}
	return f.Write(b)
}

// Sync also repeats the failure of a sync within Write, because the kernel reports that only once.
func (f *file) Sync() error {
	if f.failed != nil {
		return f.failed
	}
	return f.File.Sync()
}
