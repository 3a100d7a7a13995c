package streams

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/discard"
)

// Set is a node's files of one group's streams.
type Set struct {
	fs      vfs.FS
	dir     string
	wanted  func()           // called when a reader waits for missing messages; nil if they cannot be fetched
	damage  *damage.Registry // may be nil
	linked  bool             // the initial files are hard links shared with another store
	opened  int64            // in Unix milliseconds
	hasRoom func() bool      // see KeepReplaced; may be nil

	mu        sync.Mutex // guards the next three fields
	streams   map[uint64]*Stream
	captured  []*Set    // the view of each open Capture
	postponed []removal // paths to remove once no Capture needs them

	origin *Set // the set of which this one is a captured view, or nil

	repairing sync.Mutex // held while a damaged file is truncated
	fileBytes int64      // a file of fetched messages is not extended beyond this size

	full      int       // number of finished files that are still open
	unwritten []*Stream // streams with buffered messages
	changed   []*Stream // streams changed since the last Collect
	ended     []*Stream // streams deleted since the last Collect
	gone      []removal // paths whose removal RemoveLater has postponed

	continued discard.Evidence // see Advanced

	sideMu      sync.Mutex // guards the next two fields
	strays      []stray
	sideChanged []*Stream // streams changed outside the writer goroutine since the last Collect
}

// fetchedBytes limits the size of a file of fetched messages, because retention deletes only entire
// files.
const fetchedBytes = 64 << 20

// New returns a set with its files in dir, which need not exist. Load and Loaded register existing
// files. wanted is called when a reader waits for missing messages (see Lacking); nil means that
// they cannot be fetched.
func New(fs vfs.FS, dir string, wanted func()) *Set {
	return &Set{fs: fs, dir: dir, wanted: wanted, opened: time.Now().UnixMilli(), fileBytes: fetchedBytes, streams: map[uint64]*Stream{}}
}

// Linked declares that the existing files are hard links shared with another store, so each is
// copied before it is written. Call it before Load.
func (s *Set) Linked() { s.linked = true }

// rowBytes is the length of a row's value: its version, the next offset, the length, and two
// stamps.
const rowBytes = 1 + 4*8

var errRow = errors.New("a row about a stream's file is malformed")

// Load registers a file from a row that Collect produced. Rows must come in key order.
func (s *Set) Load(key, value []byte) error {
	if len(key) != 16 || len(value) != rowBytes || value[0] != version {
		return fmt.Errorf("%w: %x", errRow, key)
	}
	x := s.Stream(binary.BigEndian.Uint64(key))
	n := func(i int) uint64 { return binary.BigEndian.Uint64(value[1+8*i:]) }
	if first := binary.BigEndian.Uint64(key[8:]); first&absentBit != 0 {
		x.absent = append(x.absent, &file{first: first &^ absentBit, next: n(0), since: int64(n(2)), until: int64(n(3))})
		return nil
	}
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

// Loaded finishes loading. It records the files that are missing, and adopts those that have returned.
// A file that is too short keeps its complete blocks.
func (s *Set) Loaded() error {
	there, err := s.list(s.dir)
	if err != nil {
		return err
	}
	for _, x := range s.streams {
		x.compare()
	}
	for _, name := range there {
		id, err := strconv.ParseUint(name, 16, 64)
		if err != nil || len(name) != 16 {
			continue // not a stream's directory
		}
		if err := s.findStrays(id, s.fs.PathJoin(s.dir, name)); err != nil {
			return fmt.Errorf("%s: %w", s.fs.PathJoin(s.dir, name), err)
		}
	}
	return nil
}

// list returns the names in a directory, or none if it does not exist.
func (s *Set) list(dir string) ([]string, error) {
	names, err := s.fs.List(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// compare reconciles the stream's rows with the files in its directory.
func (x *Stream) compare() {
	x.files = slices.DeleteFunc(x.files, func(f *file) bool {
		name := x.path(f)
		info, err := x.set.fs.Stat(name)
		if err == nil {
			x.measure(f, info.Size())
		}
		// After any other error the file may be intact, and the only copy. Reading it reports a lasting fault.
		lost := errors.Is(err, os.ErrNotExist)
		if lost || (err == nil && info.Size() < f.bytes) {
			x.set.damage.Found(x.dir, fmt.Errorf("%s is missing or too short", name))
			x.recordAbsent(f, f.next)
			lost = lost || !x.keepStart(f, info.Size())
		}
		if !lost {
			return false
		}
		x.rowless = append(x.rowless, f.first)
		return true
	})
	x.adoptAll()
}

// find returns the stream with the id, or nil.
func (s *Set) find(id uint64) *Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.streams[id]
}

// Stream returns the stream with the id, and creates it if necessary.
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

// End deletes a stream. Its files are removed after the next checkpoint.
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

// Flush writes buffered messages to their files, and wakes the readers.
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

// Unsaved lists the stream files to sync before a checkpoint is written, and those to remove
// afterwards.
type Unsaved struct {
	set         *Set
	files       []vfs.File
	directories []string
	gone        []removal // paths to remove; files come before their directory
}

// Collect reports the files that changed since its last call, as rows to put and delete. It returns
// the files to sync before those rows are written, or nil.
func (s *Set) Collect(put func(key, value []byte), del func(key []byte)) (*Unsaved, error) {
	s.gone = append(s.gone, s.collectStrays()...)
	s.sideMu.Lock()
	for _, x := range s.sideChanged {
		x.change()
	}
	s.sideChanged = nil
	s.sideMu.Unlock()
	if len(s.changed)+len(s.ended)+len(s.unwritten)+len(s.gone) == 0 {
		return nil, nil
	}
	if err := s.Flush(); err != nil {
		return nil, err
	}
	u := &Unsaved{set: s, gone: s.gone}
	s.gone = nil
	for _, x := range s.ended {
		x.collect(u, put, del)
		u.gone = append(u.gone, removal{path: x.dir, evidence: discard.Empty()})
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

// Sync syncs the files and their directories. It does nothing on a nil receiver.
func (u *Unsaved) Sync() (err error) {
	if u == nil {
		return nil
	}
	for _, f := range u.files {
		err = errors.Join(err, f.SyncData(), f.Close())
	}
	return errors.Join(err, syncDirectories(u.set.fs, u.directories))
}

func syncDirectories(fs vfs.FS, directories []string) error {
	for _, dir := range directories {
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

// Remove deletes the files whose rows were deleted. Call it once that change is on disk. Files that
// it fails to delete are deleted after the next start.
func (u *Unsaved) Remove() {
	if u == nil {
		return
	}
	for _, r := range u.gone {
		switch {
		case u.set.postpone(r):
		case r.reusable:
			u.set.removeUnused(r)
		default:
			_ = discard.Remove(u.set.fs, r.path, r.evidence)
		}
	}
}

// RemoveLater postpones the removal of files until after the next checkpoint. Only the writer
// goroutine may call it.
func (u *Unsaved) RemoveLater() {
	if u != nil {
		u.set.gone = append(u.set.gone, u.gone...)
	}
}
