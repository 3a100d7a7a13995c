package offline

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/replication/log"
)

// EachEntry visits the log entries that have commands, for each group in beyond and after the index
// given there, in log order. It skips entries that a later leader has overwritten. advanced, if not
// nil, is called for every record read.
func EachEntry(fs vfs.FS, data string, beyond map[uint64]uint64, advanced func(), visit func(*log.Record) error) error {
	type place struct {
		segment uint64
		offset  int64
	}
	standing := map[uint64]map[uint64]place{}
	entries := func(visit func(*log.Record) error) error {
		return log.DumpAfter(fs, filepath.Join(data, datadir.LogDir), beyond, func(r log.Record) error {
			if advanced != nil {
				advanced()
			}
			if _, known := beyond[r.Group]; r.Kind != log.KindEntry || !known {
				return nil
			}
			return visit(&r)
		})
	}
	err := entries(func(r *log.Record) error {
		g := standing[r.Group]
		if g == nil {
			g = map[uint64]place{}
			standing[r.Group] = g
		}
		g[r.Index] = place{r.Segment, r.Offset}
		for i := r.Index + 1; len(g) > 0 && g[i] != (place{}); i++ { // overwriting an entry discards all later ones
			delete(g, i)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return entries(func(r *log.Record) error {
		if r.Type != raftpb.EntryNormal || len(r.Data) == 0 || standing[r.Group][r.Index] != (place{r.Segment, r.Offset}) {
			return nil
		}
		return visit(r)
	})
}

// Fingerprints returns the state fingerprint of each Raft group in at, as of the log index given
// there, sorted by group. It replays the log from each group's newest checkpoint.
func Fingerprints(dir *datadir.Dir, at map[uint64]uint64) (rows []api.Fingerprint, err error) {
	machines := map[uint64]*core.Machine{}
	applied := map[uint64]uint64{}
	terms := map[uint64]uint64{}
	for group, index := range at {
		if machines[group], applied[group], err = store.Study(dir.FS(), dir.Path(datadir.StoreDir), group); err != nil {
			return nil, err
		}
		if applied[group] > index {
			return nil, fmt.Errorf("group %d: the newest checkpoint in %s is at entry %d, after %d: earlier states cannot be computed",
				group, dir.Path(), applied[group], index)
		}
	}
	err = EachEntry(dir.FS(), dir.Path(), maps.Clone(applied), nil, func(r *log.Record) error {
		if r.Index > at[r.Group] {
			return nil
		}
		applied[r.Group] = r.Index
		terms[r.Group] = r.Term
		return machines[r.Group].Apply(r.Index, r.Data, &core.Effects{})
	})
	if err != nil {
		return nil, err
	}
	for _, group := range slices.Sorted(maps.Keys(at)) {
		fingerprint := fmt.Sprintf("%016x", machines[group].Fingerprint())
		rows = append(rows, api.Fingerprint{Group: group, Applied: applied[group], Term: terms[group], Fingerprint: fingerprint})
	}
	return rows, nil
}

// TryRestore restores a backup to a temporary directory, and then removes the directory. If the
// backup is encrypted, so is the directory, with a key that is never stored.
func TryRestore(ctx context.Context, b *backup.Backup, o node.Options, progress func(done, total int64)) error {
	past, _, err := backup.Choose([]*backup.Backup{b}, b.ID, time.Time{}, progress)
	if err != nil {
		return err
	}
	if o.Config.Data, err = os.MkdirTemp("", "understudy-verify-"); err != nil {
		return err
	}
	o.FS = vfs.Default
	if len(b.EncryptedTo) > 0 {
		o.FS = atrest.New(o.FS, atrest.NewKey())
	}
	_, err = node.Restore(ctx, node.RestoreOptions{Options: o, Past: past})
	return errors.Join(err, os.RemoveAll(o.Config.Data))
}
