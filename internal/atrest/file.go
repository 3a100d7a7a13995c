package atrest

import (
	"crypto/cipher"
	"errors"
	"io"
	"os"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// inode is an open file. All handles of a path share one, so that they all switch to the new copy
// when the file is re-encrypted. The lock order is inode.writing, the path's lock (FS.claim),
// inode.swap, FS.mu.
type inode struct {
	fs      *FS
	path    string // empty once the file has no name
	handles int

	writing   sync.Mutex    // guards the following fields
	end       int64         // the offset from which the keystream is unused, or the constant foreign
	stream    cipher.Stream // the keystream at end, or nil
	headed    bool          // the header is in the file
	continued bool          // end is remembered after the last Close
	failed    *failedWrite
	lowest    int64 // the lowest offset written since the last rewrite began
	inUse     bool  // between Recycle and Seal

	swap     sync.RWMutex // held for reading during I/O, and for writing to change the following fields
	raw      vfs.File
	writable bool
	codec    *codec // nil while the file is empty
	broken   error  // a rewrite could not make its rename durable
}

// foreign is the value of inode.end for a file that another process has written, or that this one
// has closed permanently. The file's size does not show how much keystream was used, because a
// crash may have discarded later bytes.
const foreign = -1

// mode is how a handle was opened.
type mode int

const (
	readOnly mode = iota
	created
	appending
	appendingInPlace // with NoRewrite
)

// File is a handle of an FS.
type File struct {
	*inode
	mode     mode
	position int64 // the offset of the next Read or Write
	closed   bool
}

var _ vfs.File = (*File)(nil)

// makeWritable replaces a read-only file descriptor with a writable one. The caller has locked the
// path with FS.claim.
func (n *inode) makeWritable(open func() (vfs.File, error)) error {
	n.swap.RLock()
	writable := n.writable
	n.swap.RUnlock()
	if writable {
		return nil
	}
	raw, err := open()
	if err != nil {
		return err
	}
	n.swap.Lock()
	defer n.swap.Unlock()
	n.raw, raw, n.writable = raw, n.raw, true
	return raw.Close()
}

// Close implements vfs.File.
func (f *File) Close() error {
	if f.closed {
		return os.ErrClosed
	}
	f.closed = true
	n, fs := f.inode, f.fs
	fs.mu.Lock()
	n.handles--
	last := n.handles == 0
	if last && n.path != "" {
		delete(fs.open, n.path)
		if n.continued && n.failed == nil && n.codec != nil && !n.codec.plain() {
			fs.ends[n.path] = fileEnd{n.codec.header, n.end}
		}
	}
	fs.mu.Unlock()
	if !last {
		return nil
	}
	return n.raw.Close()
}

// Read implements vfs.File.
func (f *File) Read(b []byte) (int, error) {
	n, err := f.ReadAt(b, f.position)
	f.position += int64(n)
	if n > 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// ReadAt implements vfs.File.
func (n *inode) ReadAt(b []byte, offset int64) (int, error) {
	if offset < 0 {
		return 0, os.ErrInvalid
	}
	n.swap.RLock()
	defer n.swap.RUnlock()
	if n.codec == nil {
		return 0, io.EOF
	}
	read, err := n.raw.ReadAt(b, offset+n.codec.bytes())
	if !n.codec.plain() && read > 0 {
		n.codec.streamAt(offset).XORKeyStream(b[:read], b[:read])
	}
	return read, err
}

// header returns the file's encryption header, which is zero for an empty file. The caller holds
// the lock n.swap or n.writing.
func (n *inode) header() header {
	if n.codec == nil {
		return header{}
	}
	return n.codec.header
}

// Stat implements vfs.File.
func (n *inode) Stat() (vfs.FileInfo, error) {
	n.swap.RLock()
	defer n.swap.RUnlock()
	info, err := n.raw.Stat()
	if err != nil {
		return nil, err
	}
	return contentInfo{info, n.header()}, nil
}

// Stale reports whether the file has another key than a new file would get.
func (n *inode) Stale() bool {
	n.swap.RLock()
	defer n.swap.RUnlock()
	return n.codec != nil && n.codec.key != n.fs.Current()
}

// SyncWith calls sync with the underlying file, which it must neither read nor write.
func (n *inode) SyncWith(sync func(vfs.File) error) error {
	n.swap.RLock()
	defer n.swap.RUnlock()
	if n.broken != nil {
		return n.broken
	}
	return sync(n.raw)
}

// Sync implements vfs.File.
func (n *inode) Sync() error { return n.SyncWith(vfs.File.Sync) }

// SyncData implements vfs.File.
func (n *inode) SyncData() error { return n.SyncWith(vfs.File.SyncData) }

// SyncTo implements vfs.File.
func (n *inode) SyncTo(length int64) (full bool, err error) {
	err = n.SyncWith(func(raw vfs.File) (err error) {
		full, err = raw.SyncTo(length + n.header().bytes())
		return err
	})
	return full, err
}

// Preallocate implements vfs.File.
func (n *inode) Preallocate(offset, length int64) error {
	n.swap.RLock()
	defer n.swap.RUnlock()
	return n.raw.Preallocate(offset, length+HeaderBytes)
}

// Prefetch implements vfs.File.
func (n *inode) Prefetch(offset, length int64) error {
	n.swap.RLock()
	defer n.swap.RUnlock()
	return n.raw.Prefetch(offset+n.header().bytes(), length)
}

// Fd implements vfs.File. The descriptor is for advice to the kernel only.
func (n *inode) Fd() uintptr {
	n.swap.RLock()
	defer n.swap.RUnlock()
	return n.raw.Fd()
}
