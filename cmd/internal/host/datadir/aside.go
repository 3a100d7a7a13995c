package datadir

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
)

// Clone copies a file or a directory tree, if it exists, into another directory. It uses hard links
// where it can, and returns once the copy is durable.
func (d *Dir) Clone(name string, to *Dir) error {
	info, err := d.fs.Stat(d.Path(name))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.IsDir():
		return errors.Join(vfs.LinkOrCopy(d.fs, d.Path(name), to.Path(name)), durable.SyncDir(d.fs, to.path))
	}
	from := d.At(d.Path(name))
	into := to.At(to.Path(name))
	names, err := d.fs.List(from.path)
	if err == nil {
		err = durable.MakeDir(d.fs, into.path, info.Mode().Perm())
	}
	for _, name := range names {
		if err == nil {
			err = from.Clone(name, into)
		}
	}
	return err
}

// SetAside moves the node's identity file and the named files into a subdirectory, which appears
// only when it is complete. The data directory then belongs to no node. After a crash it still has
// its identity file, and SetAside can be called again.
func (d *Dir) SetAside(subdirectory string, names []string) error {
	names = append(slices.Clone(names), IdentityFile)
	_, err := d.fs.Stat(d.Path(subdirectory))
	if errors.Is(err, os.ErrNotExist) {
		err = d.cloneAll(names, d.Path(subdirectory))
	}
	for _, name := range names {
		if err == nil {
			err = d.discard(name)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot move the data to %s: %w", d.Path(subdirectory), err)
	}
	d.identity = Identity{}
	d.fresh = true
	return nil
}

func (d *Dir) cloneAll(names []string, path string) error {
	part := d.At(path + ".part")
	err := errors.Join(d.fs.RemoveAll(part.path), durable.MakeDir(d.fs, part.path, 0o700))
	for _, name := range names {
		if err == nil {
			err = d.Clone(name, part)
		}
	}
	if err != nil {
		return err
	}
	return durable.Rename(d.fs, part.path, path)
}

// discard removes a tree atomically, so that Open never finds half of a log or a store.
func (d *Dir) discard(name string) error {
	gone := d.Path(name + ".gone")
	if err := d.fs.RemoveAll(gone); err != nil {
		return err
	}
	if _, err := d.fs.Stat(d.Path(name)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := durable.Rename(d.fs, d.Path(name), gone); err != nil {
		return err
	}
	return d.fs.RemoveAll(gone)
}

// OpenAside opens the subdirectory into which SetAside has moved a node's former data.
func (d *Dir) OpenAside(subdirectory string) (*Dir, error) {
	aside := d.At(d.Path(subdirectory))
	if _, err := d.fs.Stat(aside.Path(IdentityFile)); err != nil {
		return nil, fmt.Errorf("%s is %w", aside.path, ErrNoData)
	}
	aside.program = d.program
	return aside.open(func() error { return nil }) // it has this directory's file system
}
