package durable

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// SyncDir makes a directory's current entries survive a power loss.
func SyncDir(fs vfs.FS, dir string) error {
	f, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(OfSync(f.Sync()), f.Close())
}

// MakeDir durably creates a directory and its missing parents with the given permissions. Existing
// directories are not changed.
func MakeDir(fs vfs.FS, dir string, perm os.FileMode) error {
	missing, there, err := missingDirectories(fs, dir)
	if err != nil {
		return err
	}
	// The deepest existing directory may come from a call that crashed before syncing it.
	if err := syncFound(fs, there); err != nil {
		return err
	}
	// Sync each directory before creating its child, so that a crash leaves at most the deepest one
	// unsynced.
	for i := len(missing) - 1; i >= 0; i-- {
		if err := fs.MkdirAll(missing[i], perm); err != nil {
			return err
		}
		if err := SyncDir(fs, fs.PathDir(missing[i])); err != nil {
			return err
		}
	}
	return nil
}

// syncFound syncs the directory entry of a file or directory that an earlier process may have
// created. An unreadable parent is not an error, because then an operator created the entry.
func syncFound(fs vfs.FS, name string) error {
	if err := SyncDir(fs, fs.PathDir(name)); err != nil && !errors.Is(err, os.ErrPermission) {
		return err
	}
	return nil
}

// missingDirectories returns those of dir and its parents that do not exist, deepest first, and the
// deepest one that does.
func missingDirectories(fs vfs.FS, dir string) (missing []string, there string, err error) {
	for {
		_, err := fs.Stat(dir)
		up := fs.PathDir(dir)
		if err == nil || up == dir {
			return missing, dir, nil
		}
		if !errors.Is(err, os.ErrNotExist) {
			return nil, "", err
		}
		missing, dir = append(missing, dir), up
	}
}

// Replace atomically and durably sets a file's content to b, and creates the file if necessary.
func Replace(fs vfs.FS, name string, b []byte) error {
	if err := writeNext(fs, name, b); err != nil {
		return err
	}
	return Rename(fs, name+nextSuffix, name)
}

// nextSuffix ends the name of a file that is about to replace another.
const nextSuffix = ".next"

func writeNext(fs vfs.FS, name string, b []byte) error {
	f, err := fs.Create(name+nextSuffix, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(bytes.Clone(b)) // a vfs.File may change the bytes that it writes
	if err == nil {
		err = OfSync(f.Sync())
	}
	return errors.Join(err, f.Close())
}

// Rename durably renames a file or directory within its parent directory. It replaces an existing
// file of the new name.
func Rename(fs vfs.FS, from, to string) error {
	if err := fs.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(fs, fs.PathDir(to))
}

// Remove durably removes a file. If the file does not exist, the error matches os.ErrNotExist.
func Remove(fs vfs.FS, name string) error {
	if err := fs.Remove(name); err != nil {
		return err
	}
	return SyncDir(fs, fs.PathDir(name))
}

// Read returns the content of a file that Replace wrote, and fails if it exceeds bytesMax. It also
// syncs the directory, because that Replace may have been interrupted before its last sync, so the
// returned content is durable.
func Read(fs vfs.FS, name string, bytesMax int64) ([]byte, error) {
	b, err := read(fs, name, bytesMax)
	if err == nil {
		err = syncFound(fs, name)
	}
	return b, err
}

func read(fs vfs.FS, name string, bytesMax int64) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(damage.Reader(f, bytesMax+1))
	if err == nil && int64(len(b)) > bytesMax {
		err = fmt.Errorf("%s has more than %d bytes", name, bytesMax)
	}
	return b, errors.Join(err, f.Close())
}
