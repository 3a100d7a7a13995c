package diskfault

import (
	"cmp"
	"os"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// badMark begins a bad block. So the fault stays with the file's content, through links and renames.
const badMark = "\xffbad block\xfe"

// Failure makes the reads of intact files fail.
type Failure struct {
	Below string // the start of their paths
	// Err is the error of each read. EACCES is that of each opening instead.
	Err syscall.Errno
	// Flaky lets the repetition of a failed read succeed.
	Flaky bool
}

// Reads decides which reads fail. The zero value fails only those of bad blocks. Safe from any goroutine.
type Reads struct{ failure atomic.Pointer[Failure] }

// Fail replaces the failure. nil ends it.
func (r *Reads) Fail(f *Failure) { r.failure.Store(f) }

func (r *Reads) of(name string) Failure {
	if f := r.failure.Load(); f != nil && strings.HasPrefix(name, f.Below) {
		return *f
	}
	return Failure{}
}

// On returns fs with the failures. A nil receiver returns fs itself.
func (r *Reads) On(fs vfs.FS) vfs.FS {
	if r == nil {
		return fs
	}
	return failingFS{fs, r}
}

type failingFS struct {
	vfs.FS
	reads *Reads
}

func (fs failingFS) Unwrap() vfs.FS { return fs.FS }

func (fs failingFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, options...)
	if err != nil {
		return nil, err
	}
	if fs.reads.of(name).Err == syscall.EACCES {
		return nil, cmp.Or[error](f.Close(), &os.PathError{Op: "open", Path: name, Err: syscall.EACCES})
	}
	return &failingFile{File: f, name: name, reads: fs.reads}, nil
}

type failingFile struct {
	vfs.File
	name     string
	reads    *Reads
	position int64
	attempts atomic.Int64
}

func (f *failingFile) Read(b []byte) (int, error) {
	n, err := f.ReadAt(b, f.position)
	f.position += int64(n)
	if n > 0 {
		return n, nil
	}
	return 0, err
}

func (f *failingFile) ReadAt(b []byte, offset int64) (int, error) {
	if x := f.reads.of(f.name); x.Err != 0 && x.Err != syscall.EACCES && (!x.Flaky || f.attempts.Add(1)%2 == 1) {
		return 0, &os.PathError{Op: "read", Path: f.name, Err: x.Err}
	}
	start := make([]byte, len(badMark))
	for at := offset - offset%blockBytes; at < offset+int64(len(b)); at += blockBytes {
		if n, _ := f.File.ReadAt(start, at); string(start[:n]) == badMark {
			return 0, &os.PathError{Op: "read", Path: f.name, Err: syscall.EIO}
		}
	}
	return f.File.ReadAt(b, offset)
}
