package discard

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrRefused is wrapped by the error of a call whose evidence does not hold. That call changes nothing.
var ErrRefused = errors.New("it may be the only copy of its data")

// Remove removes a file or an empty directory.
func Remove(fs vfs.FS, path string, e Evidence) error {
	if err := e.Check(fs, path); err != nil {
		return err
	}
	return fs.Remove(path)
}

// Replace renames a file over the one at path, of which it must have at least the given number of bytes.
func Replace(fs vfs.FS, path, replacement string, bytes int64) error {
	info, err := fs.Stat(replacement)
	if err != nil {
		return err
	}
	if err := fact(info.Size() >= bytes, "its replacement has %d of %d bytes", info.Size(), bytes).Check(fs, path); err != nil {
		return err
	}
	return fs.Rename(replacement, path)
}

// Move takes a file or directory out of use, by giving it a name that must be free.
func Move(fs vfs.FS, path, to string, e Evidence) error {
	if err := e.Check(fs, path); err != nil {
		return err
	}
	return renameToFree(fs, path, to)
}

// Keep frees the name of a file that is not in use, and for whose removal there is no evidence. It
// returns the new path, which is in the same directory, or "" if there is no such file.
func Keep(fs vfs.FS, path string) (kept string, err error) {
	if there, err := exists(fs, path); !there {
		return "", err
	}
	for n := 1; ; n++ {
		kept = fmt.Sprintf("%s.kept-%d", path, n)
		switch err := renameToFree(fs, path, kept); {
		case err == nil:
			return kept, nil
		case !errors.Is(err, os.ErrExist):
			return "", err
		}
	}
}

func renameToFree(fs vfs.FS, from, to string) error {
	switch there, err := exists(fs, to); {
	case err != nil:
		return err
	case there:
		return fmt.Errorf("%s: %w", to, os.ErrExist)
	}
	return fs.Rename(from, to)
}

func exists(fs vfs.FS, path string) (bool, error) {
	_, err := fs.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
