package datadir

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/replication/durable"
)

// copiedNames are the encrypted small files that no other node can supply. Like the identity file and the
// keyring, each has a second copy with a checksum.
var copiedNames = []string{
	"definitions.loaded", "definitions.pending", "departure.json", "link-pair/keys.json", "link-seed.json", "promotion.json", "rejoin.json",
}

var (
	plainCopiedNames = []string{IdentityFile, KeyringFile}
	errDiffers       = errors.New("it was missing, or differed from its second copy")
)

func hasCopy(name string) bool {
	return slices.Contains(copiedNames, name) || slices.Contains(plainCopiedNames, name)
}

// fsOf returns the file system through which a small file is written.
func (d *Dir) fsOf(name string) vfs.FS {
	if slices.Contains(plainCopiedNames, name) {
		return d.raw
	}
	return d.fs
}

// restore repairs files from their copies. A missing file counts as damage only if the identity file equals its
// copy. Otherwise an older version has run here, which removes files without their copies.
func (d *Dir) restore(names []string) (err error) {
	for _, name := range names {
		required := durable.EqualsCopy(d.raw, d.Path(IdentityFile), FileBytesMax)
		if name == IdentityFile {
			if !required && d.wasDowngraded() {
				continue
			}
			required, _ = d.Has(LogDir)
		}
		repaired, failure := durable.Restore(d.fsOf(name), d.Path(name), FileBytesMax, required)
		if repaired {
			d.restored = append(d.restored, name)
		}
		err = errors.Join(err, failure)
	}
	return err
}

// versionsWithoutCopies are the releases that record their version, but update no copies.
var versionsWithoutCopies = []string{"0.2.0", "0.3.0", "0.4.0", "0.5.0"}

// wasDowngraded reports whether one of those releases has written the identity file. Its version may differ from
// that of the copy by one bit, which would look like damage.
func (d *Dir) wasDowngraded() bool {
	var id Identity
	b, err := durable.Read(d.raw, d.Path(IdentityFile), FileBytesMax)
	if err != nil || json.Unmarshal(b, &id) != nil {
		return false
	}
	return id.Version != d.program.Version && slices.Contains(versionsWithoutCopies, id.Version)
}

// removeStaleCopies must precede a write of the identity file, which then vouches for the other copies. It needs
// no free space. d.copying is held.
func (d *Dir) removeStaleCopies() error {
	if d.fresh || durable.EqualsCopy(d.raw, d.Path(IdentityFile), FileBytesMax) {
		return nil
	}
	for _, name := range slices.Concat([]string{KeyringFile}, copiedNames) {
		if durable.EqualsCopy(d.fsOf(name), d.Path(name), FileBytesMax) {
			continue
		}
		if err := d.removeCopy(name); err != nil {
			return err
		}
	}
	return nil
}

func (d *Dir) removeCopy(name string) error {
	if err := durable.Remove(d.fs, d.Path(name+durable.CopySuffix)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// CheckCopies repairs the small files and their copies from each other. It also reports the repairs of Open.
func (d *Dir) CheckCopies(found *damage.Registry) error {
	d.copying.Lock()
	defer d.copying.Unlock()
	names := slices.Concat(plainCopiedNames, copiedNames)
	err := d.restore(names)
	for _, name := range slices.Backward(names) { // the identity file is last, because it vouches for the other copies
		var repaired bool
		if err == nil {
			repaired, err = durable.RenewCopy(d.fsOf(name), d.Path(name), FileBytesMax)
		}
		if repaired {
			d.restored = append(d.restored, name+durable.CopySuffix)
		}
	}
	for _, name := range d.restored {
		found.Fixed(d.Path(name), errDiffers)
	}
	d.restored = nil
	return err
}

// withoutCopy removes a file's copy, if it has one, and then calls remove.
func (d *Dir) withoutCopy(name string, remove func() error) error {
	if hasCopy(name) {
		d.copying.Lock()
		defer d.copying.Unlock()
		if err := d.removeCopy(name); err != nil {
			return err
		}
	}
	return remove()
}

// MoveInto moves a tree into a subdirectory, unless it is missing or the subdirectory already has that name.
func (d *Dir) MoveInto(subdirectory, name string) error {
	if err := durable.MakeDir(d.fs, d.Path(subdirectory), 0o700); err != nil {
		return err
	}
	moved, err := d.Has(filepath.Join(subdirectory, name))
	if err == nil && !moved {
		err = durable.Rename(d.fs, d.Path(name), d.Path(subdirectory, name))
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return d.explainMount(name, err)
	}
	if err := d.Discard(name); err != nil {
		return err
	}
	return durable.SyncDir(d.fs, d.path) // a power cut can leave both names
}
