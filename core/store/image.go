package store

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Image copies the store to dir, which must not exist, using hard links. The copy has each group's
// newest durable checkpoint, or a later one. Safe from any goroutine.
func (d *DB) Image(dir string) error {
	if err := pebbleOf(d).Checkpoint(dir); err != nil {
		return fmt.Errorf("creating a copy of the store in %s: %w", dir, err)
	}
	return nil
}

// ImageKeepsSpace reports whether the image in dir links a table that the store has deleted. Safe from any goroutine.
func (d *DB) ImageKeepsSpace(dir string) bool {
	names, _ := d.plainFS.List(dir) // after an error, the caller asks again later
	return slices.ContainsFunc(names, func(name string) bool {
		if !isLinked(name) {
			return false
		}
		_, err := d.plainFS.Stat(d.plainFS.PathJoin(d.dir, name))
		return errors.Is(err, os.ErrNotExist)
	})
}

// isLinked reports whether a file never changes, so that an image has a hard link to it.
func isLinked(name string) bool { return isTable(name) || strings.HasSuffix(name, ".blob") }

// CopyImage copies a store that no process has open. Tables never change, so they are hard-linked.
func CopyImage(fs vfs.FS, from, to string) error {
	names, err := fs.List(from)
	if err == nil {
		err = fs.MkdirAll(to, 0o755)
	}
	for _, name := range names {
		if err != nil {
			break
		}
		a := fs.PathJoin(from, name)
		b := fs.PathJoin(to, name)
		if isLinked(name) {
			err = vfs.LinkOrCopy(fs, a, b)
		} else if name != "LOCK" {
			err = vfs.Copy(fs, a, b)
		}
	}
	if err != nil {
		return fmt.Errorf("copying the store in %s: %w", from, err)
	}
	return nil
}

// LinkStreams copies a directory of stream files using hard links. A store must open the copy with
// Options.Linked, so that the originals stay unchanged.
func LinkStreams(fs vfs.FS, from, to string) error {
	names, err := fs.List(from)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = fs.MkdirAll(to, 0o755)
	}
	for _, name := range names {
		if err != nil {
			break
		}
		a := fs.PathJoin(from, name)
		b := fs.PathJoin(to, name)
		info, e := fs.Stat(a)
		switch {
		case e != nil:
			err = e
		case info.IsDir():
			err = LinkStreams(fs, a, b)
		default:
			err = vfs.LinkOrCopy(fs, a, b)
		}
	}
	return err
}

// Checkpointed returns the index of each group's newest checkpoint in the store in dir, which no
// process may have open. It changes nothing, and fails if the store is missing or Open would refuse
// it.
func Checkpointed(fs vfs.FS, dir string, groups []uint64) (at map[uint64]uint64, err error) {
	p, err := openReadOnly(fs, dir)
	if err != nil {
		return nil, fmt.Errorf("opening the store in %s to read it: %w", dir, err)
	}
	defer func() { err = errors.Join(err, p.Close()) }()
	at = make(map[uint64]uint64, len(groups))
	for _, g := range groups {
		state, _, err := readState(p, g, metaState)
		if err != nil {
			return nil, err
		}
		at[g] = state.index
	}
	return at, nil
}

// Absent returns those of the groups of which the store in dir has no replica. It is for a store
// that no process has open.
func Absent(fs vfs.FS, dir string, groups []uint64) (absent []uint64, err error) {
	p, err := openReadOnly(fs, dir)
	if err != nil {
		return nil, fmt.Errorf("opening the store in %s to read it: %w", dir, err)
	}
	defer func() { err = errors.Join(err, p.Close()) }()
	for _, g := range groups {
		state, _, err := readState(p, g, metaState)
		if err != nil {
			return nil, err
		}
		if state.conf == nil {
			absent = append(absent, g)
		}
	}
	return absent, nil
}
