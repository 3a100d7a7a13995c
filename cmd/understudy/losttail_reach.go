package main

import (
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/replication/log"
)

// newTail finds out which groups a former primary's node has, and where their logs start. A group
// without a cut was added after the standby's last entry, so all of it is unreplicated.
func newTail(dir *datadir.Dir, cuts map[uint64]uint64) (*tail, error) {
	t := &tail{fs: dir.FS(), data: dir.Path(), stores: dir.Stores(), cuts: map[uint64]uint64{}, starts: map[uint64]uint64{}}
	for g := range uint64(dir.Identity().Groups + 1) {
		t.cuts[g] = max(cuts[g], entry.Origin().Index)
	}
	// A damaged store says nothing about the replicas, and the log alone is still worth reading.
	t.absent, _ = store.Absent(t.fs, dir.Path(datadir.StoreDir), slices.Sorted(maps.Keys(t.cuts)))
	skipped := map[uint64]uint64{}
	for g := range t.cuts {
		skipped[g] = ^uint64(0)
	}
	return t, log.DumpAfter(t.fs, filepath.Join(t.data, datadir.LogDir), skipped, func(r log.Record) error {
		if r.Kind == log.KindTruncate || r.Kind == log.KindSnapshot {
			t.starts[r.Group] = max(t.starts[r.Group], r.Index)
		}
		return nil
	})
}

// reachesCut reports whether the node has a replica of a group whose log has no gap after the cut.
func (t *tail) reachesCut(group uint64) bool {
	return !slices.Contains(t.absent, group) && t.starts[group] <= t.cuts[group]
}

// examined returns the groups for which reachesCut is true.
func (t *tail) examined() []uint64 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.cuts)), func(g uint64) bool { return !t.reachesCut(g) })
}

// reportUnexamined warns of each log that starts too late. It returns an error if the node has no
// replica of some groups, so that a short listing is not taken for the whole loss.
func (t *tail) reportUnexamined(warnings io.Writer) error {
	for _, g := range slices.Sorted(maps.Keys(t.cuts)) {
		if !t.reachesCut(g) && !slices.Contains(t.absent, g) {
			fmt.Fprintf(warnings, "entries %d to %d of group %d were not examined, because this node's log starts after them: try the group's other nodes\n",
				t.cuts[g]+1, t.starts[g], g)
		}
	}
	if len(t.absent) > 0 {
		return fmt.Errorf("the groups %v were not examined, because this node has no replica of them: run lost-tail on the other nodes' directories too", t.absent)
	}
	return nil
}
