package diskfault

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Kind is a way to damage a file.
type Kind int

// The kinds of damage. Kinds is their number.
const (
	FlipBit Kind = iota
	ZeroBlock
	Truncate
	Remove
	Kinds
)

const blockBytes = 4096

func (k Kind) String() string {
	return [...]string{"a flipped bit", "a zeroed block", "a truncated file", "a missing file"}[k]
}

// Strike damages a random file below dir, and describes the damage. It returns "" if no file has data.
func Strike(fs vfs.FS, dir string, kind Kind, random *rand.Rand) (string, error) {
	names, err := filesBelow(fs, dir)
	if err != nil {
		return "", err
	}
	for _, i := range random.Perm(len(names)) {
		data, err := read(fs, names[i])
		if err != nil {
			return "", err
		}
		if used := len(bytes.TrimRight(data, "\x00")); used > 0 {
			bit := random.IntN(8 * used)
			text := fmt.Sprintf("%v: %s, byte %d of %d", kind, names[i], bit/8, used)
			return text, errors.Join(damage(fs, names[i], data, kind, bit), syncDir(fs, fs.PathDir(names[i])))
		}
	}
	return "", nil
}

func damage(fs vfs.FS, name string, data []byte, kind Kind, bit int) error {
	at := bit / 8
	switch kind {
	case FlipBit:
		return write(fs, name, at, []byte{data[at] ^ 1<<(bit%8)})
	case ZeroBlock:
		at -= at % blockBytes
		return write(fs, name, at, make([]byte, min(blockBytes, len(data)-at)))
	case Truncate:
		return errors.Join(fs.Remove(name), write(fs, name, 0, data[:at]))
	}
	return fs.Remove(name)
}

func filesBelow(fs vfs.FS, name string) (files []string, err error) {
	info, err := fs.Stat(name)
	if err != nil || !info.IsDir() {
		return []string{name}, err
	}
	children, err := fs.List(name)
	slices.Sort(children)
	for _, child := range children {
		below, failure := filesBelow(fs, fs.PathJoin(name, child))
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
