package datadir

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/replication/durable"
)

// KeyringFile has the directory's data keys, wrapped by a master key.
const KeyringFile = "keyring.json"

// FormerDir is the subdirectory with the data of clusters that the node has left. That data uses
// the keyring of the data directory.
const FormerDir = "former"

// keyringPath returns the keyring that belongs to a directory.
func keyringPath(dir string) string {
	own := filepath.Join(dir, KeyringFile)
	abs, _ := filepath.Abs(dir) // on an error it is empty
	if _, missing := os.Stat(own); missing == nil || filepath.Base(filepath.Dir(abs)) != FormerDir {
		return own
	}
	return filepath.Join(abs, "..", "..", KeyringFile)
}

// readKeyring returns nil if the directory has no keyring.
func readKeyring(raw vfs.FS, dir string) (*keyring.Stored, error) {
	path := keyringPath(dir)
	text, err := durable.Read(raw, path, FileBytesMax)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s, err := keyring.Decode(text)
	if err != nil {
		return nil, unreadableKeyring(dir, err)
	}
	return &s, nil
}

func unreadableKeyring(dir string, cause error) error {
	return fmt.Errorf("%s cannot be used: %w; restore that file, or replace this member with an empty --data", keyringPath(dir), cause)
}

// loadMasters reads the master keys before anything is created or locked.
func (d *Dir) loadMasters() (err error) {
	if d.masters, err = d.program.Keys.Load(context.Background()); err == nil {
		return nil
	}
	if s, _ := readKeyring(d.raw, d.path); s != nil { // only to name the key
		return keyring.Errorf("data directory %s is encrypted with key %s; %w", d.path, s.Master, err)
	}
	return err
}

// unlock unwraps the data keys, and puts encryption into the directory's file system if there are
// master keys. It changes nothing on disk. A keyring that cannot be opened does not matter if no
// file is encrypted, as after encryption was turned off.
func (d *Dir) unlock() error {
	s, err := readKeyring(d.raw, d.path)
	if err != nil {
		return err
	}
	if s != nil {
		if d.ring, err = s.Open(d.masters); err != nil && !errors.Is(err, keyring.ErrNoMaster) {
			return unreadableKeyring(d.path, err)
		}
	}
	if d.ring.IsZero() && (s != nil || d.identity.Format == FormatEncrypted || !d.program.Keys.IsZero()) {
		if err := d.refuseEncrypted(s); err != nil {
			return err
		}
	}
	d.staleKeyring = s != nil && d.ring.IsZero()
	if !d.program.Keys.IsZero() {
		d.crypt = atrest.New(d.raw, atrest.Key{})
		d.ring.Install(d.crypt)
		d.fs = d.crypt
	}
	return nil
}

// refuseEncrypted returns an error if a file is encrypted. s is the keyring, or nil.
func (d *Dir) refuseEncrypted(s *keyring.Stored) error {
	files, err := d.Files()
	for _, f := range files {
		switch {
		case f.Key == atrest.KeyID{}:
		case s == nil:
			return keyring.Errorf("%s is encrypted with data key %s, but %s is missing: restore that file, or replace this member with an empty --data",
				f.Paths[0], f.Key, keyringPath(d.path))
		case d.program.Keys.IsZero():
			return keyring.Errorf("data directory %s is encrypted with key %s: set --encryption-key-file or --encryption-key-command",
				d.path, s.Master)
		default:
			has := "no key"
			if ids := d.masters.IDs(); len(ids) > 0 {
				has = "only " + strings.Join(ids, ", ")
			}
			return keyring.Errorf("data directory %s is encrypted with key %s, but %s has %s: add the missing key",
				d.path, s.Master, d.program.Keys, has)
		}
	}
	return err
}

// PrepareToWrite applies the master keys that the directory was opened with, and removes the
// temporary files of an interrupted rewrite. Programs that only read do not call it.
func (d *Dir) PrepareToWrite() error {
	if err := d.UseKeys(d.masters); err != nil {
		return err
	}
	if d.crypt != nil || d.staleKeyring {
		if err := d.removeTemporaries(); err != nil {
			return err
		}
	}
	d.changing.Lock()
	defer d.changing.Unlock()
	if !d.ring.IsZero() {
		return nil
	}
	if err := d.mark(Format); err != nil || !d.staleKeyring {
		return err
	}
	d.staleKeyring = false
	if err := d.Remove(KeyringFile); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// UseKeys applies the master keys to files that are created from now on. The keyring and the format
// are on disk before any file depends on them. After an error the former key stays in use.
func (d *Dir) UseKeys(m keyring.Masters) error {
	d.changing.Lock()
	defer d.changing.Unlock()
	next, changed := d.ring.Under(m)
	if next.IsZero() {
		d.masters = m
		return nil
	}
	if changed || d.ringUncertain {
		d.ringUncertain = true
		if err := d.Replace(KeyringFile, next.Encode()); err != nil {
			return fmt.Errorf("cannot save the data keys: %w", err)
		}
	}
	if err := d.mark(FormatEncrypted); err != nil {
		return err
	}
	d.ring = next
	d.masters = m
	d.ringUncertain = false
	next.Install(d.crypt)
	return nil
}

// mark writes the directory's format number to its identity file. It does nothing for an unused
// directory, which gets that file from Claim.
func (d *Dir) mark(format int) error {
	if d.fresh || d.identity.Format == format {
		return nil
	}
	next := d.identity
	next.Format = format
	next.Version = d.program.Version
	return d.write(next)
}

// Keys returns the data keys, and the master keys that were applied last.
func (d *Dir) Keys() (keyring.Ring, keyring.Masters) {
	d.changing.Lock()
	defer d.changing.Unlock()
	return d.ring, d.masters
}

// Encrypting returns the directory's file system if keys are configured, and otherwise nil.
func (d *Dir) Encrypting() *atrest.FS { return d.crypt }

// ShareKeys copies the keyring, if there is one, to a directory that gets files of this one.
func (d *Dir) ShareKeys(path string) error {
	ring, _ := d.Keys()
	if ring.IsZero() {
		return nil
	}
	return durable.Replace(d.raw, filepath.Join(path, KeyringFile), ring.Encode())
}

// OpenFile opens a file with the keys of the data directory at path, also while a node runs there.
func OpenFile(path string, keys keyring.Source, name string) (vfs.File, error) {
	d := newDir(nil, path, Program{Keys: keys})
	if err := d.loadMasters(); err != nil {
		return nil, err
	}
	if err := d.unlock(); err != nil {
		return nil, err
	}
	if id, err := atrest.Inspect(d.raw, name); err == nil && id != (atrest.KeyID{}) && d.ring.IsZero() {
		return nil, keyring.Errorf("%s is encrypted with data key %s: name its data directory with --data, and set %s", name, id, keys)
	}
	return d.fs.Open(name)
}
