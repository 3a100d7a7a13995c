package streams

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Set is a node's files of one group's streams.
type Set struct {
	fs     vfs.FS
	dir    string
	wanted func() // a reader waits for what is lacking; nil where nobody fetches anything
	linked bool   // others have the files that are there at the beginning, too: Link has made them

	mu      sync.Mutex // guards streams
	streams map[uint64]*Stream

	mending   sync.Mutex // held while a damaged file is cut
	fileBytes int64      // of what is fetched: a file that has as much gets no more

	full      int       // files that are open and get nothing more
	unwritten []*Stream // with messages that are not in a file yet
	changed   []*Stream // since the last Collect
	ended     []*Stream // likewise
	gone      []string  // what a Collect before has left to be removed

	sideMu      sync.Mutex // guards beside
	sideChanged []*Stream  // that others than the writer have changed since the last Collect
}

// fetchedBytes is how large a file of what was fetched becomes: retention removes it whole.
const fetchedBytes = 64 << 20

// New makes a set whose files lie in a folder, which need not be there. Load and Loaded tell it of
// those that there are. wanted is called when a reader waits for messages that are lacking
// (Lacking); nil says that nobody fetches any.
func New(fs vfs.FS, dir string, wanted func()) *Set {
	return &Set{fs: fs, dir: dir, wanted: wanted, fileBytes: fetchedBytes, streams: map[uint64]*Stream{}}
}

// Linked says, before Load, that others have the files too: one is copied before it is written to.
func (s *Set) Linked() { s.linked = true }

// rowBytes is the length of a row's value: its version, the next offset, the length, and two
// stamps.
const rowBytes = 1 + 4*8

var errRow = errors.New("a row about a stream's file is malformed")

// Load takes a row that Collect has told; they come in the order of their keys.
func (s *Set) Load(key, value []byte) error {
	if len(key) != 16 || len(value) != rowBytes || value[0] != version {
		return fmt.Errorf("%w: %x", errRow, key)
	}
	x := s.Stream(binary.BigEndian.Uint64(key))
	n := func(i int) uint64 { return binary.BigEndian.Uint64(value[1+8*i:]) }
	x.files = append(x.files, &file{
		linked: s.linked,
		first:  binary.BigEndian.Uint64(key[8:]),
		next:   n(0),
		bytes:  int64(n(1)),
		since:  int64(n(2)),
		until:  int64(n(3)),
	})
	return nil
}

// Loaded ends loading. Files that no row is about are removed, and those that are gone or too short
// are forgotten.
func (s *Set) Loaded() error {
	there, err := s.list(s.dir)
	if err != nil {
		return err
	}
	for _, name := range there {
		id, err := strconv.ParseUint(name, 16, 64)
		if err != nil || len(name) != 16 || s.streams[id] != nil {
			continue // somebody else's, or a stream's
		}
		if err := s.removeAll(s.fs.PathJoin(s.dir, name)); err != nil {
			return fmt.Errorf("%s: %w", s.fs.PathJoin(s.dir, name), err)
		}
	}
	for _, x := range s.streams {
		if err := x.compare(); err != nil {
			return err
		}
	}
	return nil
}

// list lists a folder that need not be there.
func (s *Set) list(dir string) ([]string, error) {
	names, err := s.fs.List(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

func (s *Set) removeAll(dir string) error {
	names, err := s.list(dir)
	for _, name := range names {
		err = errors.Join(err, s.fs.Remove(s.fs.PathJoin(dir, name)))
	}
	return errors.Join(err, s.fs.Remove(dir))
}

// compare compares what rows say of the stream's files with what there is.
func (x *Stream) compare() error {
	names, err := x.set.list(x.dir)
	if err != nil {
		return err
	}
	known := map[string]bool{}
	x.files = slices.DeleteFunc(x.files, func(f *file) bool {
		name := x.path(f)
		info, err := x.set.fs.Stat(name)
		if err == nil && info.Size() >= f.bytes {
			known[x.set.fs.PathBase(name)] = true
			return false
		}
		x.rowless = append(x.rowless, f.first)
		x.change()
		return true
	})
	for _, name := range names {
		if !known[name] {
			if err := x.set.fs.Remove(x.set.fs.PathJoin(x.dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// find answers the stream of a number, nil if there is none.
func (s *Set) find(id uint64) *Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.streams[id]
}

// Stream answers the stream of a number, which is made if it is new.
func (s *Set) Stream(id uint64) *Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.streams[id]
	if x == nil {
		x = &Stream{set: s, id: id, dir: s.fs.PathJoin(s.dir, fmt.Sprintf("%016x", id))}
		s.streams[id] = x
	}
	return x
}

// End removes a stream, at the next Collect.
func (s *Set) End(id uint64) {
	x := s.Stream(id)
	s.mu.Lock()
	delete(s.streams, id)
	s.mu.Unlock()
	x.buf = nil
	x.count = 0
	x.mu.Lock()
	x.over = true
	x.mu.Unlock()
	x.wake()
	s.ended = append(s.ended, x)
}

// Flush puts into files what was added, where readers find it.
func (s *Set) Flush() error {
	for _, x := range s.unwritten {
		if err := x.flush(); err != nil {
			return err
		}
		x.unwritten = false
		x.wake()
	}
	clear(s.unwritten)
	s.unwritten = s.unwritten[:0]
	return nil
}

// Unsaved is what a Collect has told and the disk may not have.
type Unsaved struct {
	set     *Set
	files   []vfs.File
	folders []string
	gone    []string // of files, then of folders
}

// Collect tells, in rows to put and delete, which files there are since the last call, and answers
// what has to be on disk before the rows are; nil for nothing.
func (s *Set) Collect(put func(key, value []byte), del func(key []byte)) (*Unsaved, error) {
	s.sideMu.Lock()
	for _, x := range s.sideChanged {
		x.change()
	}
	s.sideChanged = nil
	s.sideMu.Unlock()
	if len(s.changed)+len(s.ended)+len(s.unwritten) == 0 {
		return nil, nil
	}
	if err := s.Flush(); err != nil {
		return nil, err
	}
	u := &Unsaved{set: s, gone: s.gone}
	s.gone = nil
	for _, x := range s.ended {
		x.collect(u, put, del)
		u.gone = append(u.gone, x.dir)
	}
	for _, x := range s.changed {
		if x.changed = false; !x.over {
			x.collect(u, put, del)
		}
	}
	clear(s.changed)
	s.changed = s.changed[:0]
	s.ended = nil
	s.full = 0
	return u, nil
}

// Sync puts it on disk. Nil is nothing.
func (u *Unsaved) Sync() (err error) {
	if u == nil {
		return nil
	}
	for _, f := range u.files {
		err = errors.Join(err, f.SyncData(), f.Close())
	}
	return errors.Join(err, syncFolders(u.set.fs, u.folders))
}

// syncFolders puts the names in folders on disk.
func syncFolders(fs vfs.FS, folders []string) error {
	for _, dir := range folders {
		f, err := fs.OpenDir(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// Remove removes the files that the rows do not have any more, once those are on disk. What it
// fails to remove Loaded does.
func (u *Unsaved) Remove() {
	if u != nil {
		for _, name := range u.gone {
			_ = u.set.fs.Remove(name)
		}
	}
}

// RemoveLater leaves it to what the next Collect answers. It belongs to the goroutine that writes.
func (u *Unsaved) RemoveLater() {
	if u != nil {
		u.set.gone = append(u.set.gone, u.gone...)
	}
}
