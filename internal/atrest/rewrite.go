package atrest

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrBusy means that a file was not rewritten because it is being overwritten, or has just been
// renamed or removed. Nothing has changed.
var ErrBusy = errors.New("the file is in use")

const (
	temporaryPrefix = ".rewrite-"
	// rewriteChunkBytes is how many bytes are re-encrypted between two syncs, so that the Raft log
	// never waits behind a large sync.
	rewriteChunkBytes = 4 << 20
)

// IsTemporary reports whether a file is the temporary copy that is made while re-encrypting a file.
// After a crash it can be removed.
func IsTemporary(name string) bool { return strings.HasPrefix(filepath.Base(name), temporaryPrefix) }

// Rewrite replaces a file that has an outdated key by a copy under the current key. The file may be
// read and appended to meanwhile. step is called with the size of each copied part; its error ends
// the rewrite.
func (fs *FS) Rewrite(name string, step func(bytes int64) error) error {
	return fs.rewrite(name, step, (*inode).Stale)
}

func (fs *FS) rewrite(name string, step func(bytes int64) error, needed func(*inode) bool) error {
	fs.rewriting.Lock()
	defer fs.rewriting.Unlock()
	opened, err := fs.Open(name)
	if err != nil {
		return err
	}
	defer opened.Close()
	n := opened.(*File).inode
	n.writing.Lock()
	info, err := n.Stat()
	inUse := n.inUse
	n.lowest = math.MaxInt64
	n.writing.Unlock()
	switch {
	case err != nil || !needed(n):
		return err
	case inUse:
		return ErrBusy
	}
	c, err := n.beginCopy()
	if err != nil {
		return err
	}
	defer c.close()
	for c.done < info.Size() {
		part := min(rewriteChunkBytes, info.Size()-c.done)
		if err := c.extend(c.done + part); err != nil {
			return err
		}
		if err := step(part); err != nil {
			return err
		}
	}
	n.writing.Lock()
	defer n.writing.Unlock()
	if n.lowest < c.done || n.failed != nil {
		return ErrBusy
	}
	return c.finish()
}

// renew re-encrypts a whole file in one go. The caller holds the lock inode.writing.
func (n *inode) renew() error {
	c, err := n.beginCopy()
	if err != nil {
		return err
	}
	defer c.close()
	return c.finish()
}

// fileCopy is the copy that will replace a file.
type fileCopy struct {
	from            *inode
	to              *File
	path, temporary string
	done            int64 // bytes copied
	renamed         bool
}

func (fs *FS) temporaryFor(path string) string {
	return filepath.Join(filepath.Dir(path), fmt.Sprint(temporaryPrefix, fs.temporary.Add(1)))
}

func (n *inode) name() string {
	n.fs.mu.Lock()
	defer n.fs.mu.Unlock()
	return n.path
}

func (n *inode) beginCopy() (c *fileCopy, err error) {
	c = &fileCopy{from: n, path: n.name()}
	if c.path == "" {
		return nil, ErrBusy
	}
	c.temporary = n.fs.temporaryFor(c.path)
	c.to, err = n.fs.create(c.temporary, vfs.WriteCategoryUnspecified)
	return c, err
}

// extend continues the re-encrypted copy of a file up to an offset, and syncs the copy.
func (c *fileCopy) extend(end int64) error {
	chunk := chunks.Get().(*[chunkBytes]byte)
	defer chunks.Put(chunk)
	n, err := io.CopyBuffer(c.to, io.NewSectionReader(c.from, c.done, end-c.done), chunk[:])
	c.done += n
	if err == nil && c.done < end {
		err = fmt.Errorf("%s: %w", c.path, io.ErrUnexpectedEOF)
	}
	if err != nil {
		return err
	}
	return c.to.Sync()
}

// finish completes the re-encrypted copy of a file, and renames it over the original. The caller
// holds the lock inode.writing.
//
// Open handles switch to the new copy only after the rename is durable. Until then a power loss may
// bring back the old file, so syncs must still go to the old file.
func (c *fileCopy) finish() error {
	n := c.from
	to := c.to.inode
	fs := c.from.fs
	info, err := n.Stat()
	if err == nil {
		err = c.extend(info.Size())
	}
	if err != nil {
		return err
	}
	if to.codec == nil { // the file has a header and no content
		to.start(fs.keys.Load().current)
	}
	defer fs.claim(c.path, c.temporary)()
	if n.name() != c.path || to.name() != c.temporary {
		return ErrBusy
	}
	if err := fs.FS.Rename(c.temporary, c.path); err != nil {
		return err
	}
	c.renamed = true
	fs.forget(c.temporary)
	if err = fs.syncParent(c.path); err != nil {
		err = fmt.Errorf("fsync of the directory of %s: %w", c.path, err)
	}
	n.swap.Lock()
	defer n.swap.Unlock()
	n.raw, to.raw = to.raw, n.raw // closing the copy's handle closes the old file
	n.codec = to.codec
	n.writable = true
	n.broken = errors.Join(n.broken, err)
	n.end = to.end
	n.stream = to.stream
	n.headed = to.headed
	n.failed = nil
	return err
}

func (c *fileCopy) close() {
	_ = c.to.Close() // it was synced, or is not needed
	if !c.renamed {
		_ = c.from.fs.Remove(c.temporary) // the next start removes it otherwise
	}
}

func (fs *FS) syncParent(path string) error {
	dir, err := fs.OpenDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Relink makes the path name a hard link of the path rewritten again, after re-encryption has
// replaced the latter with a copy. It is for files that never change. The callback same confirms
// that name is still the file that the caller has seen. Errors: ErrBusy if name is open or is
// another file; use Rewrite then.
func (fs *FS) Relink(rewritten, name string, same func(vfs.FileInfo) bool) error {
	path := filepath.Clean(name)
	temporary := fs.temporaryFor(path)
	defer fs.claim(path, temporary)()
	fs.mu.Lock()
	open := fs.open[path] != nil
	fs.mu.Unlock()
	info, err := fs.FS.Stat(path)
	if err != nil {
		return err
	}
	if open || !same(info) {
		return ErrBusy
	}
	if err := fs.FS.Link(rewritten, temporary); err != nil {
		return err
	}
	if err := fs.FS.Rename(temporary, path); err != nil {
		return errors.Join(err, fs.FS.Remove(temporary))
	}
	fs.forget(path)
	return fs.syncParent(path)
}
