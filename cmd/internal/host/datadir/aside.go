package datadir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/discard"
	"github.com/understudy-mq/understudy/internal/invariant"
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

// SetAside moves the node's identity file, its damaged data and the named files into a subdirectory, which
// appears only when it is complete. The data directory then belongs to no node. After a crash it still has
// its identity file, and SetAside can be called again. names must begin with LogDir.
func (d *Dir) SetAside(subdirectory string, names []string) error {
	// Left in place, damaged data would later be recovered as a newer copy of the next cluster's groups.
	damaged, err := d.DamagedDirs()
	names = slices.Concat(names, damaged, []string{IdentityFile})
	if err == nil {
		err = d.ensureCopy(subdirectory, names)
	}
	for _, name := range names {
		if err == nil {
			err = d.Discard(name)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot move the data to %s: %w", d.Path(subdirectory), err)
	}
	d.changing.Lock()
	defer d.changing.Unlock()
	d.identity = Identity{}
	d.fresh = true
	return nil
}

// ensureCopy returns nil once a subdirectory has a complete copy of the named files. An existing
// subdirectory counts only if the removal of the originals has begun. Otherwise it may hold older
// data, such as an operator's copy, and is renamed.
func (d *Dir) ensureCopy(subdirectory string, names []string) error {
	exists, err := d.Has(subdirectory)
	if err != nil {
		return err
	}
	if exists {
		intact, err := d.Has(LogDir)
		if err != nil || !intact {
			return err
		}
		path := d.Path(subdirectory)
		if err := durable.Rename(d.fs, path, path+".earlier-"+rand.Text()); err != nil {
			return err
		}
	}
	return d.CloneAll(names, d.Path(subdirectory))
}

// Has reports whether a file or a tree exists in the directory.
func (d *Dir) Has(name string) (bool, error) {
	_, err := d.fs.Stat(d.Path(name))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// PutBack undoes SetAside, and removes the subdirectory. The data directory must belong to no node,
// or hold what an interrupted PutBack has left, after which it can be called again.
func (d *Dir) PutBack(subdirectory string, names []string) error {
	id, err := d.IdentityAside(subdirectory)
	if err != nil {
		return err
	}
	damaged, err := d.At(d.Path(subdirectory)).DamagedDirs()
	if err != nil {
		return err
	}
	if d.fresh {
		err = d.adopt(id, names)
	} else if d.identity.ClusterID != id.ClusterID {
		err = fmt.Errorf("the directory has the data of cluster %s", d.identity.ClusterID)
	}
	for _, name := range slices.Concat(names, damaged) {
		if err == nil {
			err = d.takeBack(subdirectory, name)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot move the data back from %s: %w", d.Path(subdirectory), err)
	}
	return d.Discard(subdirectory)
}

// adopt gives an unused directory the identity of data that was set aside. It first removes the named
// files, which can only be the beginnings of an initial snapshot.
func (d *Dir) adopt(id Identity, names []string) error {
	for _, name := range names {
		if err := d.Discard(name); err != nil {
			return err
		}
	}
	d.changing.Lock()
	defer d.changing.Unlock()
	if !d.ring.IsZero() {
		id.Format = FormatEncrypted
	}
	return d.write(id)
}

// takeBack moves a file or a tree out of a subdirectory, if it is still there.
func (d *Dir) takeBack(subdirectory, name string) error {
	exists, err := d.Has(filepath.Join(subdirectory, name))
	if err != nil || !exists {
		return err
	}
	if err := d.Discard(name); err != nil {
		return err
	}
	if err := durable.Rename(d.fs, d.Path(subdirectory, name), d.Path(name)); err != nil {
		return err
	}
	return durable.SyncDir(d.fs, d.Path(subdirectory))
}

// IdentityAside returns the identity of the data that SetAside has moved into a subdirectory. It
// fails if a process has that data open.
func (d *Dir) IdentityAside(subdirectory string) (Identity, error) {
	aside, err := d.OpenAside(subdirectory)
	if err != nil {
		return Identity{}, err
	}
	return aside.Identity(), aside.Close()
}

// CloneAll clones files and trees into a new directory, which appears only when it is complete.
func (d *Dir) CloneAll(names []string, path string) error {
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

// Discard removes a tree atomically, so that Open never finds half of a log or a store.
func (d *Dir) Discard(name string) error {
	invariant.Check(filepath.IsLocal(name) && filepath.Clean(name) != ".", "a discard reaches beyond a part of the data directory")
	return d.withoutCopy(name, func() error { return d.discard(name) })
}

// DiscardData is Discard for a tree with messages, which goes only if the evidence holds.
func (d *Dir) DiscardData(name string, e discard.Evidence) error {
	has, err := d.Has(name)
	if has {
		err = e.Check(d.fs, d.Path(name))
	}
	if err != nil {
		return err
	}
	return d.Discard(name)
}

func (d *Dir) discard(name string) error {
	gone := d.Path(name + ".gone")
	if err := d.fs.RemoveAll(gone); err != nil {
		return err
	}
	if _, err := d.fs.Stat(d.Path(name)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := durable.Rename(d.fs, d.Path(name), gone); err != nil {
		return d.explainMount(name, err)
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

// MoveBack undoes MoveInto for some trees, and removes the subdirectory, which must then be empty.
func (d *Dir) MoveBack(subdirectory string, names []string) error {
	for _, name := range names {
		if err := d.takeBack(subdirectory, name); err != nil {
			return err
		}
	}
	if err := discard.Remove(d.fs, d.Path(subdirectory), discard.Empty()); err != nil {
		return err
	}
	return durable.SyncDir(d.fs, d.path)
}
