package salvage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/core/store/streams"
	"github.com/understudy-mq/understudy/internal/discard"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/replication/log"
)

// asideClone is a clone of the data that was set aside. The salvage changes only that, so it can be repeated.
const asideClone = datadir.DamagedDir + ".next"

// streamPartBytes is how much of a stream is copied at once.
const streamPartBytes = 4 << 20

var replicaDirs = []string{datadir.StoreDir, datadir.StreamsDir, datadir.LogDir}

// position names an entry of a log.
type position struct{ term, index uint64 }

func (p position) before(other position) bool {
	return cmp.Or(cmp.Compare(p.term, other.term), cmp.Compare(p.index, other.index)) < 0
}

// copyAside has the readable replicas of the data that was set aside, each at its log's end.
type copyAside struct{ replicas map[uint64]*replica }

// replica returns nil if no replica of the group was set aside.
func (c *copyAside) replica(group uint64) *replica {
	if c == nil {
		return nil
	}
	return c.replicas[group]
}

// withAside calls use while the data that the node has set aside, if any, is open as r.aside.
func (r *run) withAside(ctx context.Context, use func() error) error {
	switch has, err := r.Dir.Has(datadir.DamagedDir); {
	case err != nil:
		return err
	case !has:
		return use()
	}
	if err := r.Dir.Discard(asideClone); err != nil {
		return err
	}
	if err := r.Dir.At(r.Dir.Path(datadir.DamagedDir)).CloneAll(replicaDirs, r.Dir.Path(asideClone)); err != nil {
		return err
	}
	r.Files = append(r.Files, r.Dir.Path(datadir.DamagedDir))
	err := errors.Join(r.withClone(ctx, use), r.Dir.Discard(asideClone))
	if err != nil || r.Group != 0 { // the node's other groups may still need the data
		return err
	}
	if err := r.Dir.Clone(datadir.DamagedDir, r.Dir.At(r.Kept)); err != nil {
		return err
	}
	return r.Dir.DiscardData(datadir.DamagedDir, discard.Copied(filepath.Join(r.Kept, datadir.DamagedDir)))
}

func (r *run) withClone(ctx context.Context, use func() error) error {
	clone := newRun(r.Options)
	clone.Dir = r.Dir.At(r.Dir.Path(asideClone))
	clone.Group = 0
	clone.LogLost = false
	clone.isAside = true
	r.aside = &copyAside{replicas: map[uint64]*replica{}}
	return clone.withReadableStore(ctx, func() error {
		return clone.withStore(datadir.StoreDir, func(db *store.DB) error {
			for _, id := range r.all {
				g, err := clone.openReplica(db, id)
				if err == nil {
					err = g.catchUp(ctx)
				}
				if err != nil {
					return fmt.Errorf("group %d in %s: %w", id, r.Dir.Path(datadir.DamagedDir), err)
				}
				if g.state.Conf() != nil {
					r.aside.replicas[id] = g
				}
			}
			return use()
		})
	})
}

// completeFrom takes the state of a replica that was set aside if that is newer, and the messages of streams that
// only it has. other may be nil.
func (g *replica) completeFrom(ctx context.Context, other *replica) error {
	if other == nil {
		return nil
	}
	if g.reached.before(other.reached) {
		if err := g.install(ctx, other); err != nil {
			return err
		}
		g.End = g.End || other.End
		g.Entries = slices.DeleteFunc(g.Entries, func(e Entries) bool { return e.Group == g.id })
		g.Entries = append(g.Entries, slices.DeleteFunc(slices.Clone(other.Entries), func(e Entries) bool { return e.Group != g.id })...)
	}
	return fillStreams(ctx, g.state.Files(), other.state.Files())
}

// install replaces the state and the log by a snapshot of another replica.
func (g *replica) install(ctx context.Context, other *replica) error {
	if err := g.setUnfinished(datadir.StoreDir, g.id, true); err != nil { // the snapshot may have placeholders
		return err
	}
	index, term := other.state.Applied()
	if applied, _ := g.state.Applied(); applied >= index { // the store would ignore the snapshot
		if err := g.state.Vacate(0, 0); err != nil {
			return err
		}
	}
	if err := g.stage(ctx, other); err != nil {
		return err
	}
	last, _ := g.entries.LastIndex()
	last = max(last, index) // a log never moves back
	hard, _, _ := g.entries.InitialState()
	former, _, _ := other.entries.InitialState()
	logged := make(chan struct{})
	g.entries.Append(log.Write{
		HardState:     &raftpb.HardState{Term: new(max(hard.GetTerm(), former.GetTerm(), term) + 1), Commit: new(last)},
		SnapshotIndex: last, SnapshotTerm: term, Sync: true,
	}, func() { close(logged) })
	<-logged
	if err := g.state.Install(index, term); err != nil {
		return err
	}
	return g.state.ApplyConf(last, term, g.state.Conf())
}

func (g *replica) stage(ctx context.Context, other *replica) error {
	snapshot, err := other.state.Snapshot()
	if err != nil {
		return err
	}
	from, to := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() {
		to.CloseWithError(panics.Try(slog.New(slog.DiscardHandler), panics.Task, func() error {
			_, err := snapshot.WriteTo(to)
			return err
		}))
	})
	_, _, _, err = g.state.Stage(ctx, from)
	from.CloseWithError(err)
	writing.Wait()
	return errors.Join(err, snapshot.Close())
}

// fillStreams copies the messages that are missing in one set of files from another, as far as that has them.
func fillStreams(ctx context.Context, to, from *streams.Set) error {
	for progress := true; progress && ctx.Err() == nil; {
		progress = false
		for _, gap := range to.Missing() {
			blocks, err := from.Copy(gap.Stream, gap.From, gap.To, true, streamPartBytes)
			if len(blocks) > 0 {
				progress = true
				err = to.Fill(gap.Stream, blocks)
			}
			if err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}
