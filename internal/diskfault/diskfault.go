package diskfault

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Kind is a way to damage a file.
type Kind int

// The kinds of damage. Kinds is the number of those that show on any file system.
const (
	FlipBit Kind = iota
	ZeroBlock
	Truncate
	Remove
	Kinds
	// BadBlock is a block whose reads fail with EIO, if they go through Reads.On.
	BadBlock = Kinds
)

const blockBytes = 4096

func (k Kind) String() string {
	return [...]string{"a flipped bit", "a zeroed block", "a truncated file", "a missing file", "a bad block"}[k]
}

// Strike damages a random file below dir, and describes the damage. It returns "" if no file has data.
func Strike(fs vfs.FS, dir string, kind Kind, random *rand.Rand) (string, error) {
	f, err := Inflict(fs, dir, kind, random)
	return f.Text, err
}

// Fault is damage that can be undone.
type Fault struct {
	Text    string // "" if nothing was damaged
	changes []change
}

// change is the damage to one file.
type change struct {
	name          string
	before, after []byte // after is nil if the file was removed
}

// Inflict is Strike for damage that is undone later.
func Inflict(fs vfs.FS, dir string, kind Kind, random *rand.Rand) (Fault, error) {
	names, err := FilesBelow(fs, dir)
	if err != nil {
		return Fault{}, err
	}
	for _, i := range random.Perm(len(names)) {
		data, err := read(fs, names[i])
		if err != nil {
			return Fault{}, err
		}
		if used := len(bytes.TrimRight(data, "\x00")); used > 0 {
			bit := random.IntN(8 * used)
			err := errors.Join(damage(fs, names[i], data, kind, bit), syncDir(fs, fs.PathDir(names[i])))
			after, _ := read(fs, names[i]) // it may be removed
			return Fault{fmt.Sprintf("%v: %s, byte %d of %d", kind, names[i], bit/8, used), []change{{names[i], data, after}}}, err
		}
	}
	return Fault{}, nil
}

// Hide removes a file or a whole directory, like a volume that is mounted late.
func Hide(fs vfs.FS, path string) (Fault, error) {
	names, err := FilesBelow(fs, path)
	f := Fault{Text: "no " + path}
	for _, name := range names {
		data, failure := read(fs, name)
		f.changes = append(f.changes, change{name: name, before: data})
		err = errors.Join(err, failure)
	}
	return f, errors.Join(err, fs.RemoveAll(path), syncDir(fs, fs.PathDir(path)))
}

// Undo puts back the removed files, and the bytes of those that are still damaged. It overwrites nothing that the
// node has written since, and does not bring back a damaged file that the node has deleted.
func (f Fault) Undo(fs vfs.FS) (err error) {
	for _, c := range f.changes {
		now, unread := read(fs, c.name)
		if c.after == nil && errors.Is(unread, os.ErrNotExist) {
			dir := fs.PathDir(c.name)
			err = errors.Join(err, fs.MkdirAll(dir, 0o755), write(fs, c.name, 0, c.before))
			for ; dir != fs.PathDir(dir); dir = fs.PathDir(dir) {
				err = errors.Join(err, syncDir(fs, dir))
			}
		} else if from, to := c.differing(); unread == nil && c.after != nil && bytes.Equal(prefix(now, to), prefix(c.after, to)) {
			err = errors.Join(err, write(fs, c.name, from, c.before[from:to]))
		}
	}
	return err
}

// differing returns the range of the original bytes that the damage has changed.
func (c change) differing() (from, to int) {
	same := func(i int) bool { return i < len(c.after) && c.before[i] == c.after[i] }
	for to = len(c.before); to > 0 && same(to-1); {
		to--
	}
	for from < to && same(from) {
		from++
	}
	return from, to
}

func prefix(b []byte, length int) []byte { return b[:min(length, len(b))] }

func damage(fs vfs.FS, name string, data []byte, kind Kind, bit int) error {
	at := bit / 8
	block := at - at%blockBytes
	switch kind {
	case FlipBit:
		return write(fs, name, at, []byte{data[at] ^ 1<<(bit%8)})
	case ZeroBlock:
		return write(fs, name, block, make([]byte, min(blockBytes, len(data)-block)))
	case BadBlock:
		return write(fs, name, block, prefix([]byte(badMark), len(data)-block))
	case Truncate:
		return errors.Join(fs.Remove(name), write(fs, name, 0, data[:at]))
	}
	return fs.Remove(name)
}

// FilesBelow returns the paths of all files at or below a path, in order.
func FilesBelow(fs vfs.FS, name string) (files []string, err error) {
	info, err := fs.Stat(name)
	if err != nil || !info.IsDir() {
		return []string{name}, err
	}
	children, err := fs.List(name)
	slices.Sort(children)
	for _, child := range children {
		below, failure := FilesBelow(fs, fs.PathJoin(name, child))
		files = append(files, below...)
		err = errors.Join(err, failure)
	}
	return files, err
}

func read(fs vfs.FS, name string) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

func write(fs vfs.FS, name string, at int, data []byte) error {
	f, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, int64(at))
	return errors.Join(err, f.Sync(), f.Close())
}

func syncDir(fs vfs.FS, name string) error {
	dir, err := fs.OpenDir(name)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
