package store

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// markerPrefix starts the names of Pebble's markers: empty files whose name identifies the current
// manifest.
const markerPrefix = "marker."

// ordered is a file system that syncs the directory before it creates a marker. Pebble syncs only
// once for a manifest and its marker, so a power loss could leave a marker without its manifest,
// and the store could not be opened.
type ordered struct{ vfs.FS }

// Unwrap implements vfs.FS.
func (o ordered) Unwrap() vfs.FS { return o.FS }

// Create implements vfs.FS.
func (o ordered) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasPrefix(o.PathBase(name), markerPrefix) {
		if err := o.syncDirectory(o.PathDir(name)); err != nil {
			return nil, err
		}
	}
	return o.FS.Create(name, c)
}

func (o ordered) syncDirectory(dir string) error {
	d, err := o.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("opening the directory %s: %w", dir, err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("fsync of the directory %s: %w", dir, err)
	}
	return nil
}
