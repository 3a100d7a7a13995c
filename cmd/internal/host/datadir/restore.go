package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// restoringFile marks a directory in which a restore has not finished. No node starts there.
const restoringFile = "restoring"

// OpenToRestore opens a directory that is empty or has an unfinished restore. It writes a marker
// file, which keeps nodes from starting there until the restore has finished.
func OpenToRestore(fs vfs.FS, path string, by Program) (*Dir, error) {
	d := newDir(fs, path, by)
	if err := d.loadMasters(); err != nil {
		return nil, err
	}
	if err := d.lockDir(); err != nil {
		return nil, err
	}
	_, err := d.fs.Stat(filepath.Join(d.path, restoringFile))
	if err == nil {
		err = d.UndoRestore()
	} else if errors.Is(err, os.ErrNotExist) {
		err = d.refuseOccupied()
	}
	if err == nil {
		d.fresh = true
		err = d.Replace(restoringFile, nil)
	}
	if err == nil {
		err = d.unlock()
	}
	if err == nil {
		err = d.PrepareToWrite()
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// RemoveUnfinishedRestore empties a directory in which a restore has not finished, and leaves any other alone.
func RemoveUnfinishedRestore(fs vfs.FS, path string, by Program) error {
	d := newDir(fs, path, by)
	if has, _ := d.Has(restoringFile); !has { // Open reports an unusable directory
		return nil
	}
	if err := d.lockDir(); err != nil {
		return err
	}
	return errors.Join(d.UndoRestore(), d.Close())
}

// keptNames may exist in a directory that counts as empty.
var keptNames = []string{lockFile, SocketFile, "lost+found"}

func (d *Dir) refuseOccupied() error {
	names, err := d.fs.List(d.path)
	if err != nil {
		return unusable(d.path, err)
	}
	for _, name := range names {
		if !slices.Contains(keptNames, name) {
			return fmt.Errorf("data directory %s is not empty, it contains %s: restore into another directory (--data)", d.path, name)
		}
	}
	return nil
}

// HasRoom refuses a volume with less free space than the snapshots need. A full store would
// wait for space forever.
func (d *Dir) HasRoom(limit uint64) error {
	u, err := d.fs.GetDiskUsage(d.path)
	if err == nil && u.AvailBytes < limit {
		return fmt.Errorf("data directory %s has room for %d MiB, but the snapshots need %d MiB: free some space, or choose another directory (--data)",
			d.path, u.AvailBytes>>20, limit>>20)
	}
	return nil // an unknown size does not count as full
}

// UndoRestore removes the files of a restore. The file that marks the restore as unfinished goes
// last.
func (d *Dir) UndoRestore() error {
	fs, path := d.fs, d.path
	names, err := fs.List(path)
	for _, name := range names {
		if name != restoringFile && !slices.Contains(keptNames, name) {
			err = errors.Join(err, fs.RemoveAll(filepath.Join(path, name)))
		}
	}
	if err == nil {
		err = fs.RemoveAll(filepath.Join(path, restoringFile))
	}
	if err != nil {
		return fmt.Errorf("cannot remove the files of the unfinished restore in %s: %w", path, err)
	}
	return nil
}

// FinishRestore removes the file that marks the restore as unfinished, so that a node can start
// here.
func (d *Dir) FinishRestore() error { return d.Remove(restoringFile) }
