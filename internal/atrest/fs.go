package atrest

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS encrypts the files that it creates, and decrypts those that have a header.
type FS struct {
	vfs.FS // stores the ciphertext
	keys   atomic.Pointer[keySet]

	mu       sync.Mutex // guards the following fields, and inode.path and inode.handles
	released sync.Cond
	claimed  []string          // the paths that calls are working on
	open     map[string]*inode // by path
	// ends records, by path, the offset at which this process may append to a closed file without
	// reusing keystream.
	ends map[string]fileEnd

	rewriting sync.Mutex
	temporary atomic.Uint64 // numbers the copies of rewrites
}

var _ vfs.FS = (*FS)(nil)

type keySet struct {
	current Key
	all     map[KeyID]Key
}

// fileEnd is the offset from which a file's keystream is unused.
type fileEnd struct {
	header header
	offset int64
}

// New returns a file system over inner that encrypts new files with current. With the zero Key it
// writes plain files.
func New(inner vfs.FS, current Key, older ...Key) *FS {
	fs := &FS{FS: inner, open: map[string]*inode{}, ends: map[string]fileEnd{}}
	fs.released.L = &fs.mu
	fs.keys.Store(&keySet{all: map[KeyID]Key{}})
	fs.Use(current, older...)
	return fs
}

// Use sets the key of new files, and adds keys for reading. Calls must not overlap.
func (fs *FS) Use(current Key, older ...Key) {
	next := &keySet{current, maps.Clone(fs.keys.Load().all)}
	for _, k := range older {
		next.all[k.ID] = k
	}
	next.all[current.ID] = current
	fs.keys.Store(next)
}

// Current returns the id of the key of new files, which is zero while they are plain.
func (fs *FS) Current() KeyID { return fs.keys.Load().current.ID }

// Unwrap implements vfs.FS.
func (fs *FS) Unwrap() vfs.FS { return fs.FS }

// claim waits until no other call works on one of the paths, above it or below it. That keeps the
// table of open files in step with the names on disk, and lets unrelated calls run in parallel.
func (fs *FS) claim(paths ...string) (release func()) {
	overlaps := func(a string) bool {
		return slices.ContainsFunc(paths, func(b string) bool { return within(a, b) || within(b, a) })
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for slices.ContainsFunc(fs.claimed, overlaps) {
		fs.released.Wait()
	}
	fs.claimed = append(fs.claimed, paths...)
	return func() {
		fs.mu.Lock()
		defer fs.mu.Unlock()
		fs.claimed = slices.DeleteFunc(fs.claimed, func(p string) bool { return slices.Contains(paths, p) })
		fs.released.Broadcast()
	}
}

// within reports whether path is root or lies below it.
func within(path, root string) bool {
	rest, ok := strings.CutPrefix(path, root)
	return ok && (rest == "" || rest[0] == filepath.Separator)
}

// forget records that path no longer names its file.
func (fs *FS) forget(path string) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if n := fs.open[path]; n != nil {
		n.path = ""
	}
	delete(fs.open, path)
	delete(fs.ends, path)
}

// move records that the files at and below from are now below to, or gone if to is empty.
func (fs *FS) move(from, to string) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	maps.DeleteFunc(fs.ends, func(path string, _ fileEnd) bool { return within(path, from) })
	var moved []*inode
	for path, n := range fs.open {
		if within(path, from) {
			moved = append(moved, n)
			delete(fs.open, path)
		}
	}
	for _, n := range moved {
		if to == "" {
			n.path = ""
			continue
		}
		n.path = to + n.path[len(from):]
		fs.open[n.path] = n
	}
}

// Create implements vfs.FS. A file gets its key and header with its first write, so that empty
// files stay empty.
func (fs *FS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.create(name, category)
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (fs *FS) create(name string, category vfs.DiskWriteCategory) (*File, error) {
	path := filepath.Clean(name)
	defer fs.claim(path)()
	raw, err := fs.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	fs.forget(path)
	n := &inode{fs: fs, path: path, handles: 1, raw: raw, writable: true}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.open[path] = n
	return &File{inode: n, mode: created}, nil
}

// Open implements vfs.FS.
func (fs *FS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	return fs.handle(name, readOnly, options, func() (vfs.File, error) { return fs.FS.Open(name) })
}

// OpenReadWrite implements vfs.FS. The handle appends only. If appending under the file's present
// key is not allowed, the first write re-encrypts the whole file, unless NoRewrite is among the
// options.
func (fs *FS) OpenReadWrite(name string, category vfs.DiskWriteCategory, options ...vfs.OpenOption) (vfs.File, error) {
	return fs.handle(name, appending, options, func() (vfs.File, error) { return fs.FS.OpenReadWrite(name, category) })
}

// NoRewrite makes a write fail with ErrOverwrite where it would first have to re-encrypt the whole
// file. It is for callers that can start another file instead. Other file systems ignore it.
var NoRewrite vfs.OpenOption = noRewrite{}

type noRewrite struct{}

// Apply implements vfs.OpenOption.
func (noRewrite) Apply(f vfs.File) {
	if f, ok := f.(*File); ok && f.mode == appending {
		f.mode = appendingInPlace
	}
}

func (fs *FS) handle(name string, m mode, options []vfs.OpenOption, open func() (vfs.File, error)) (vfs.File, error) {
	path := filepath.Clean(name)
	defer fs.claim(path)()
	fs.mu.Lock()
	n := fs.open[path]
	if n != nil {
		n.handles++
	}
	fs.mu.Unlock()
	if n == nil {
		var err error
		if n, err = fs.load(path, m != readOnly, open); err != nil {
			return nil, err
		}
	}
	f := &File{inode: n, mode: m}
	if m != readOnly {
		if err := n.makeWritable(open); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	for _, o := range options {
		o.Apply(f)
	}
	return f, nil
}

// load opens a file that is not open yet. The caller has locked the path with FS.claim.
func (fs *FS) load(path string, writable bool, open func() (vfs.File, error)) (*inode, error) {
	raw, err := open()
	if err != nil {
		return nil, err
	}
	c, err := fs.readCodec(raw)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), raw.Close())
	}
	n := &inode{fs: fs, path: path, handles: 1, raw: raw, writable: writable, codec: c}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if c != nil {
		n.headed = true
		n.end = foreign
		if known, ok := fs.ends[path]; ok && known.header == c.header {
			n.end = known.offset
			n.continued = true
		}
	}
	delete(fs.ends, path)
	fs.open[path] = n
	return n, nil
}

// readCodec reads a file's header and returns the cipher state for its content, or nil for an empty
// file.
func (fs *FS) readCodec(raw vfs.File) (*codec, error) {
	h, empty, err := readHeader(raw)
	if err != nil || empty {
		return nil, err
	}
	if h.plain() {
		return &codec{}, nil
	}
	k, known := fs.keys.Load().all[h.key]
	if !known {
		return nil, fmt.Errorf("it is encrypted with data key %s, which this data directory does not have: the file belongs to another node", h.key)
	}
	return codecOf(k, h), nil
}

// ReuseForWrite implements vfs.FS. It starts an empty file, as the interface allows, because the
// old one's keystream is used up.
func (fs *FS) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := fs.Remove(from); err != nil {
		return nil, err
	}
	return fs.Create(to, category)
}

// Link implements vfs.FS. It waits while a re-encrypted copy is renamed over the file, because
// linking could fail at that moment.
func (fs *FS) Link(from, to string) error {
	defer fs.claim(filepath.Clean(from))()
	return fs.FS.Link(from, to)
}

// Remove implements vfs.FS.
func (fs *FS) Remove(name string) error {
	path := filepath.Clean(name)
	defer fs.claim(path)()
	err := fs.FS.Remove(name)
	if err == nil || errors.Is(err, os.ErrNotExist) {
		fs.forget(path)
	}
	return err
}

// RemoveAll implements vfs.FS.
func (fs *FS) RemoveAll(name string) error {
	path := filepath.Clean(name)
	defer fs.claim(path)()
	fs.move(path, "")
	return fs.FS.RemoveAll(name)
}

// Rename implements vfs.FS.
func (fs *FS) Rename(from, to string) error {
	from = filepath.Clean(from)
	to = filepath.Clean(to)
	defer fs.claim(from, to)()
	err := fs.FS.Rename(from, to)
	if err == nil && from != to {
		fs.forget(to)
		fs.move(from, to)
	}
	return err
}

// Stat implements vfs.FS. If the header cannot be read, the size includes it: callers take a failed
// Stat for a lost file, and opening the file reports the fault.
func (fs *FS) Stat(name string) (vfs.FileInfo, error) {
	info, err := fs.FS.Stat(name)
	if err != nil || info.IsDir() || info.Size() < HeaderBytes { // closing a lock file would unlock it
		return info, err
	}
	raw, err := fs.FS.Open(name)
	if err != nil {
		return info, nil
	}
	defer raw.Close()
	h, _, _ := readHeader(raw)
	if opened, err := raw.Stat(); err == nil { // a rewrite may have replaced the file
		info = opened
	}
	return contentInfo{info, h}, nil
}

// contentInfo describes a file without its header.
type contentInfo struct {
	vfs.FileInfo
	header header
}

// Size implements vfs.FileInfo.
func (i contentInfo) Size() int64 { return max(0, i.FileInfo.Size()-i.header.bytes()) }
