package losttail

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/replication/log"
)

// Tail is the unreplicated end of the log of a former primary's node: in each Raft group, the
// entries after the last one that the standby applied.
type Tail struct {
	advanced func() // called for each record that is read; may be nil

	fs     vfs.FS
	stores []string // directories of the state store and of its earlier images
	data   string
	cuts   map[uint64]uint64
	starts map[uint64]uint64 // the entry after which each group's log begins
	absent []uint64          // the groups of which the node has no replica
	from   map[uint64]uint64 // where the replay began; large messages may begin before the cut

	replayed bool                     // the node belonged to another standby of the former primary
	cluster  string                   // ID of the node's cluster
	outcomes map[tailKey]*tailOutcome // nil until findOutcomes has succeeded
}

// Examine returns the tail in the data directory of a former primary's node, with the outcome of
// each publish. c calls the new primary. A log that cannot be replayed is an error if strict is
// set, and otherwise a warning.
func Examine(c *adminclient.Client, dir *datadir.Dir, strict bool) (*Tail, error) {
	var p api.Promotion
	if err := c.Fetch("/api/link/promotion", &p); err != nil {
		return nil, fmt.Errorf("cannot read the promotion report: %w (--admin-url must name a node of the new primary)", err)
	}
	replayed, err := standby.Replayed(dir)
	if err != nil {
		return nil, err
	}
	if id := cmp.Or(replayed, dir.Identity().ClusterID); id != p.Source {
		return nil, fmt.Errorf("%s belongs to cluster %q, but the former primary was %s: check --data", dir.Path(), id, p.Source)
	}
	cuts := map[uint64]uint64{}
	for _, g := range p.Groups {
		cuts[g.Group] = g.Position.Index
	}
	t, err := newTail(dir, cuts)
	if err != nil {
		return nil, err
	}
	t.cluster = dir.Identity().ClusterID // a quarantine remembers indexes, which differ between the sites
	done := c.Status.Start(func() string { return "replaying the log" })
	err = errors.Join(t.lowerCuts(p.Groups), t.findOutcomes())
	done()
	if err != nil && strict {
		return nil, err
	}
	if err != nil { // the log alone is still worth printing
		fmt.Fprintf(c.Progress, "cannot determine which messages were consumed: %v\n", err)
	}
	if err := t.askNewPrimary(c); err != nil {
		fmt.Fprintf(c.Progress, "cannot determine which messages the new primary has: %v\n", err)
	}
	return t, nil
}

// newTail finds out which groups a former primary's node has, and where their logs start. A group
// for which the standby has no position was added after the standby's last entry, so all of it is
// unreplicated.
func newTail(dir *datadir.Dir, cuts map[uint64]uint64) (*Tail, error) {
	t := &Tail{fs: dir.FS(), data: dir.Path(), stores: dir.Stores(), cuts: map[uint64]uint64{}, starts: map[uint64]uint64{}}
	for g := range uint64(dir.Identity().Groups + 1) {
		t.cuts[g] = max(cuts[g], entry.Origin().Index)
	}
	// A damaged store says nothing about the replicas, and the log alone is still worth reading.
	t.absent, _ = store.Absent(t.fs, dir.Path(datadir.StoreDir), slices.Sorted(maps.Keys(t.cuts)))
	if err := t.useOwnCuts(dir); err != nil {
		return nil, err
	}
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

// lowerCuts moves each cut before the first entry that is newer than the standby's last one. A primary
// that returns to an older copy of its data writes such entries at indexes that it has used before.
func (t *Tail) lowerCuts(promoted []api.PromotionGroup) error {
	if t.replayed { // a standby's terms are its own
		return nil
	}
	ends := map[uint64]api.LinkPosition{}
	starts := map[uint64]uint64{}
	for _, g := range promoted {
		ends[g.Group] = g.Position
		starts[g.Group] = t.starts[g.Group]
	}
	return t.each(starts, func(r *record) error {
		end := ends[r.Group]
		newer := r.Term > end.Term || (end.Stamp > 0 && entry.Stamp(r.Data) > end.Stamp)
		if newer && r.Index <= t.cuts[r.Group] {
			t.cuts[r.Group] = r.Index - 1
		}
		return nil
	})
}

// reachesCut reports whether the node has a replica of the group, with a log that starts no later
// than the first unreplicated entry.
func (t *Tail) reachesCut(group uint64) bool {
	return !slices.Contains(t.absent, group) && t.starts[group] <= t.cuts[group]
}

// examined returns the groups whose unreplicated entries this node has from the first one on.
func (t *Tail) examined() []uint64 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.cuts)), func(g uint64) bool { return !t.reachesCut(g) })
}

// ReportUnexamined warns of each group whose log on this node lacks the first unreplicated entries.
// It returns an error if the node has no replica of some groups, so that a short listing is not
// taken for the whole loss.
func (t *Tail) ReportUnexamined(warnings io.Writer) error {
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
