package replication

import (
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SavedHolds returns the log retentions that a stopped node has saved in the directory of its log,
// with their Name, Positions and Silent. The positions may be older than the last reported ones.
func SavedHolds(fs vfs.FS, dir string) ([]Hold, error) {
	h := newHolds(&Options{FS: fs, Dir: dir, Wall: time.Now})
	if err := h.load(); err != nil {
		return nil, err
	}
	var list []Hold
	for _, name := range slices.Sorted(maps.Keys(h.list)) {
		x := h.list[name]
		list = append(list, Hold{Name: name, Positions: x.After, Silent: time.Since(x.Seen).Seconds()})
	}
	return list, nil
}
