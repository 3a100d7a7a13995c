package deployment

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// recordFile marks a deployment's directory, and has its node ids. It is written last.
const recordFile = "deployment.json"

// backupKeyFile has the private keys with which the backups are restored. New backups are encrypted to the first.
const backupKeyFile = "backup.key"

// removedDirectory keeps the targets that have left the deployment.
const removedDirectory = "removed"

// directory collects the files of a deployment, so that an error leaves the disk unchanged.
type directory struct {
	path     string
	complete bool // an earlier run has written all its files
	files    map[string][]byte
	obsolete []string // the files to delete
	removed  []string // the targets to move to removedDirectory
	err      error    // the first one
}

func (d *directory) exists(name string) bool {
	_, err := os.Stat(filepath.Join(d.path, name))
	return err == nil
}

func (d *directory) fail(name string, err error) {
	if err != nil && d.err == nil {
		d.err = fmt.Errorf("%s: %w", filepath.Join(d.path, name), err)
	}
}

// keep returns an existing file, or creates it.
func (d *directory) keep(name string, create func() ([]byte, error)) []byte {
	text, err := os.ReadFile(filepath.Join(d.path, name))
	if errors.Is(err, fs.ErrNotExist) {
		text, err = create()
	}
	if err == nil && len(bytes.TrimSpace(text)) == 0 {
		err = errors.New("the file is empty: restore it from your copy")
	}
	d.fail(name, err)
	d.files[name] = text
	return text
}

// keepShared is keep for a file on which all nodes depend. A new one would lock the running nodes out.
func (d *directory) keepShared(name string, create func() ([]byte, error)) []byte {
	if d.complete {
		create = func() ([]byte, error) { return nil, errors.New("the file is missing: restore it from your copy") }
	}
	return d.keep(name, create)
}

func (d *directory) add(dir string, files map[string][]byte) {
	for name, text := range files {
		d.files[filepath.Join(dir, name)] = text
	}
}

// save writes the files, unless there was an error. Only their owner can read them.
func (d *directory) save(record []byte) error {
	for name := range d.files { // a file in place of a directory would stop the writing halfway
		if _, err := os.ReadFile(filepath.Join(d.path, name)); !errors.Is(err, fs.ErrNotExist) {
			d.fail(name, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.files)) {
		if d.err == nil {
			d.fail(name, replace(filepath.Join(d.path, name), d.files[name]))
		}
	}
	for _, name := range d.obsolete {
		if d.err == nil {
			d.fail(name, os.RemoveAll(filepath.Join(d.path, name)))
		}
	}
	for _, name := range d.removed {
		if to := filepath.Join(d.path, removedDirectory, filepath.Base(name)); d.err == nil {
			d.fail(name, errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.RemoveAll(to), os.Rename(filepath.Join(d.path, name), to)))
		}
	}
	if d.err == nil {
		d.fail(recordFile, replace(filepath.Join(d.path, recordFile), record))
	}
	return d.err
}

func replace(path string, text []byte) error {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, text) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new-")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return os.Rename(f.Name(), path)
}
