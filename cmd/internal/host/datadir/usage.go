package datadir

import (
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Usage returns the size of the node's files, by their top-level name in the directory. A table
// that the store shares with its copies counts once, for the store if that still has it.
func (d *Dir) Usage() (map[string]int64, error) {
	type table struct {
		name  string
		id    fileID
		bytes int64
	}
	sizes := map[string]int64{}
	owners := map[table]string{}
	err := d.walk(func(path string, info vfs.FileInfo, _ bool) error {
		relative, err := filepath.Rel(d.path, path)
		top, _, _ := strings.Cut(relative, string(filepath.Separator))
		t := table{filepath.Base(path), idOf(info), info.Size()}
		switch {
		case filepath.Ext(path) != ".sst":
			sizes[top] += info.Size()
		case owners[t] != StoreDir:
			owners[t] = top
		}
		return err
	})
	for t, top := range owners {
		sizes[top] += t.bytes
	}
	return sizes, err
}

// UsedBytes returns the sum of Usage.
func (d *Dir) UsedBytes() (sum int64, err error) {
	sizes, err := d.Usage()
	for _, bytes := range sizes {
		sum += bytes
	}
	return sum, err
}
