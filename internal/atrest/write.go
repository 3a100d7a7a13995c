package atrest

import (
	"crypto/sha256"
	"errors"
	"os"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrOverwrite is returned, with nothing written, for a write that could reuse a keystream or that
// would continue a file under an outdated key.
var ErrOverwrite = errors.New("the file cannot be written at this offset under its encryption key")

// chunkBytes are encrypted and written at a time, so that they stay in the processor's cache.
const chunkBytes = 256 << 10

var chunks = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

// failedWrite identifies a write of which any part may be in the file. Only the same bytes may be
// written there again.
type failedWrite struct {
	offset int64
	sum    [sha256.Size]byte
}

func describeWrite(pieces [][]byte, offset int64) failedWrite {
	sum := sha256.New()
	for _, p := range pieces {
		sum.Write(p)
	}
	return failedWrite{offset, [sha256.Size]byte(sum.Sum(nil))}
}

// Write implements vfs.File. After an error it reports no byte as written, so that a retry repeats
// the whole write.
func (f *File) Write(b []byte) (int, error) {
	n, err := f.WriteAt(b, f.position)
	f.position += int64(n)
	return n, err
}

// WriteAt implements vfs.File.
func (f *File) WriteAt(b []byte, offset int64) (int, error) {
	if err := f.WritePieces([][]byte{b}, offset); err != nil {
		return 0, err
	}
	return len(b), nil
}

// WritePieces writes pieces consecutively, and does not change them.
func (f *File) WritePieces(pieces [][]byte, offset int64) error {
	if f.mode == readOnly || f.closed {
		return os.ErrPermission
	}
	var size int64
	for _, p := range pieces {
		size += int64(len(p))
	}
	if size == 0 {
		return nil
	}
	f.writing.Lock()
	defer f.writing.Unlock()
	if err := f.admit(pieces, offset); err != nil {
		return err
	}
	f.lowest = min(f.lowest, offset)
	f.continued = f.continued || f.mode != created
	err := f.put(pieces, offset)
	f.end = offset + size
	f.failed = nil
	if err != nil {
		f.stream, f.failed = nil, new(describeWrite(pieces, offset))
	}
	return err
}

// admit returns nil once the write uses only unused keystream, or repeats a failed write.
func (f *File) admit(pieces [][]byte, offset int64) error {
	if f.codec == nil {
		f.start(f.fs.keys.Load().current)
	}
	switch {
	case f.failed != nil && *f.failed == describeWrite(pieces, offset):
		return nil
	case f.mode != created && f.Stale():
	case f.codec.plain(), offset == f.end && f.failed == nil:
		return nil
	}
	if f.mode != appending {
		return ErrOverwrite
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() != offset {
		return ErrOverwrite
	}
	return f.renew()
}

// start gives the file a new salt, and so a new keystream. The caller holds the lock inode.writing.
func (n *inode) start(k Key) {
	c := newCodec(k)
	n.swap.Lock()
	defer n.swap.Unlock()
	n.codec, n.headed, n.end, n.stream, n.failed = c, c.plain(), 0, nil, nil
}

// put encrypts and writes. The header goes with the first write, which is at offset 0.
func (n *inode) put(pieces [][]byte, offset int64) error {
	n.swap.RLock()
	defer n.swap.RUnlock()
	if n.broken != nil {
		return n.broken
	}
	chunk := chunks.Get().(*[chunkBytes]byte)
	defer chunks.Put(chunk)
	at, filled := offset+n.codec.bytes(), 0
	if !n.headed {
		at, filled = 0, copy(chunk[:], n.codec.encode())
	}
	if n.stream == nil && !n.codec.plain() {
		n.stream = n.codec.streamAt(offset)
	}
	for _, p := range pieces {
		for len(p) > 0 {
			if filled == chunkBytes {
				if _, err := n.raw.WriteAt(chunk[:], at); err != nil {
					return err
				}
				at, filled = at+chunkBytes, 0
			}
			part := p[:min(len(p), chunkBytes-filled)]
			if n.codec.plain() {
				copy(chunk[filled:], part)
			} else {
				n.stream.XORKeyStream(chunk[filled:], part)
			}
			p, filled = p[len(part):], filled+len(part)
		}
	}
	_, err := n.raw.WriteAt(chunk[:filled], at)
	n.headed = n.headed || err == nil
	return err
}

// Reserve gives an empty file its header and room for size bytes, without using its keystream.
// allocate extends the underlying file with zeros; they read as random bytes.
func (f *File) Reserve(size int64, allocate func(raw vfs.File, size int64) error) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.codec != nil {
		return ErrOverwrite
	}
	f.start(f.fs.keys.Load().current)
	if err := allocate(f.raw, size+f.codec.bytes()); err != nil || f.headed {
		return err
	}
	_, err := f.raw.WriteAt(f.codec.encode(), 0)
	return err
}

// Recycle lets a file that was preallocated with Reserve be written from offset 0 again. The file
// gets a new salt, and its old content reads as random bytes. It keeps its data key, so that the
// header names the key of the old bytes too. Rewrite leaves the file alone until Seal.
func (f *File) Recycle() {
	f.writing.Lock()
	defer f.writing.Unlock()
	f.start(f.fs.keys.Load().all[f.header().key])
	f.inUse = true
	f.lowest = -1
}

// Seal declares that a file that was reused with Recycle is completely written, so that it may be
// re-encrypted again.
func (f *File) Seal() {
	f.writing.Lock()
	defer f.writing.Unlock()
	f.inUse = false
}
