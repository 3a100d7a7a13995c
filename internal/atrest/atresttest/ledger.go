package atresttest

import (
	"bytes"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/atrest"
)

// Ledger records the ciphertext of all file systems that it wraps.
type Ledger struct {
	report func(format string, args ...any)

	mu      sync.Mutex
	written map[fileHeader][]byte // from the header's end on
}

// fileHeader is the header of an encrypted file. Files with equal headers have the same key.
type fileHeader [atrest.HeaderBytes]byte

// NewLedger returns a ledger that calls report for each reuse of a keystream.
func NewLedger(report func(format string, args ...any)) *Ledger {
	return &Ledger{report: report, written: map[fileHeader][]byte{}}
}

// Keys returns the number of file keys that were used.
func (l *Ledger) Keys() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.written)
}

// Wrap returns a file system that records all writes, to detect the reuse of a keystream. Put it
// below the encrypting atrest.FS.
func (l *Ledger) Wrap(fs vfs.FS) vfs.FS { return watchedFS{fs, l} }

func (l *Ledger) note(name string, h fileHeader, b []byte, offset int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.written[h]
	if offset > len(known) {
		l.report("%s: a write at %d leaves a hole after %d", name, offset, len(known))
		return
	}
	overlap := min(len(b), len(known)-offset)
	if !bytes.Equal(known[offset:offset+overlap], b[:overlap]) {
		l.report("%s: the keystream at %d is used for different bytes", name, offset)
	}
	l.written[h] = append(known, b[overlap:]...)
}

type watchedFS struct {
	vfs.FS
	ledger *Ledger
}

// Create implements vfs.FS.
func (fs watchedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	return &watchedFile{File: f, ledger: fs.ledger, name: name, known: true}, nil
}

// OpenReadWrite implements vfs.FS.
func (fs watchedFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, o...)
	if err != nil {
		return nil, err
	}
	return &watchedFile{File: f, ledger: fs.ledger, name: name}, nil
}

type watchedFile struct {
	vfs.File
	ledger *Ledger
	name   string
	header fileHeader
	known  bool // header is what the file starts with
}

// WriteAt implements vfs.File. An atrest.FS has no other way to write.
func (f *watchedFile) WriteAt(b []byte, offset int64) (int, error) {
	content, at := b, int(offset)-atrest.HeaderBytes
	if offset == 0 && len(b) >= atrest.HeaderBytes {
		f.header = fileHeader(b)
		content = b[atrest.HeaderBytes:]
		at = 0
	} else if !f.known {
		_, _ = f.ReadAt(f.header[:], 0) // a short file is plain
	}
	if f.known = true; bytes.HasPrefix(f.header[:], []byte("\x89USTDENC")) {
		f.ledger.note(f.name, f.header, content, at)
	}
	return f.File.WriteAt(b, offset)
}
