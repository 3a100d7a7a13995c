package log

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// selfTruncating is a file system whose files have no descriptor, but a method Truncate.
type selfTruncating struct{ vfs.FS }

func (fs selfTruncating) OpenReadWrite(name string, c vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c)
	return selfTruncatingFile{f, name}, err
}

type selfTruncatingFile struct {
	vfs.File
	name string
}

func (f selfTruncatingFile) Fd() uintptr               { return vfs.InvalidFd }
func (f selfTruncatingFile) Truncate(size int64) error { return os.Truncate(f.name, size) }

func TestAFileIsShortenedByEitherMeansIfThatFreesABlock(t *testing.T) {
	path := filepath.Join(t.TempDir(), "segment")
	onlyDescriptors := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(errorfs.Op) error { return nil }))
	for _, fs := range []vfs.FS{onlyDescriptors, selfTruncating{vfs.Default}} {
		for size, want := range map[int64]int{headerBlock: headerBlock, headerBlock + 1: 2 * headerBlock} {
			err := errors.Join(os.WriteFile(path, make([]byte, 2*headerBlock), 0o600), truncateFile(fs, path, size))
			if got := len(readFile(t, fs, path)); err != nil || got != want {
				t.Errorf("%T, %d bytes in use: %d are left (%v)", fs, size, got, err)
			}
		}
	}
}
