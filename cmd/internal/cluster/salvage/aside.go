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

// streamPartBytes is how much of a stream is copied at once.
const streamPartBytes = 4 << 20

var replicaDirs = []string{datadir.StoreDir, datadir.StreamsDir, datadir.LogDir}

// position names an entry of a log.
type position struct{ term, index uint64 }

func (p position) before(other position) bool {
	return cmp.Or(cmp.Compare(p.term, other.term), cmp.Compare(p.index, other.index)) < 0
}

// withAside calls use while all data that the node has set aside is open as r.aside.
func (r *run) withAside(ctx context.Context, use func() error) (err error) {
	if r.asideDirs, err = r.Dir.DamagedDirs(); err != nil {
		return err
	}
	r.aside = map[uint64][]*replica{}
	err = r.withClones(ctx, r.asideDirs, use)
	if err != nil || r.Group != 0 { // the node's other groups may still need the data
		return err
	}
	for _, name := range r.asideDirs {
		if err := r.Dir.Clone(name, r.Dir.At(r.Kept)); err != nil {
			return err
		}
		if err := r.Dir.DiscardData(name, discard.Copied(filepath.Join(r.Kept, name))); err != nil {
			return err
		}
	}
	return nil
}

// withClones calls use while clones of some directories are open. The salvage changes only the clones, so it can be repeated.
func (r *run) withClones(ctx context.Context, names []string, use func() error) error {
	if len(names) == 0 {
		return use()
	}
	original, clone := r.Dir.Path(names[0]), names[0]+".next"
	if err := r.Dir.Discard(clone); err != nil {
		return err
	}
	if err := r.Dir.At(original).CloneAll(replicaDirs, r.Dir.Path(clone)); err != nil {
		return err
	}
	r.Files = append(r.Files, original)
	err := r.withClone(ctx, original, r.Dir.Path(clone), func() error { return r.withClones(ctx, names[1:], use) })
	return errors.Join(err, r.Dir.Discard(clone))
}

func (r *run) withClone(ctx context.Context, original, path string, use func() error) error {
	clone := newRun(r.Options)
	clone.Dir = r.Dir.At(path)
	clone.Group = 0
	clone.LogLost = false
	clone.isAside = true
	return clone.withReadableStore(ctx, func() error {
		return clone.withStore(datadir.StoreDir, func(db *store.DB) error {
			for _, id := range r.all {
				g, err := clone.openReplica(db, id)
				if err == nil {
					err = g.catchUp(ctx)
				}
				if err != nil {
					return fmt.Errorf("group %d in %s: %w", id, original, err)
				}
				if g.state.Conf() != nil {
					r.aside[id] = append(r.aside[id], g)
				}
			}
			return use()
		})
	})
}

// completeFromAside takes the state of the newest replica that was set aside if that is newer, and the messages of
// streams that only such replicas have.
func (g *replica) completeFromAside(ctx context.Context) error {
	newest := g
	for _, other := range g.aside[g.id] {
		if newest.reached.before(other.reached) {
			newest = other
		}
	}
	if newest != g {
		if err := g.install(ctx, newest); err != nil {
			return err
		}
		g.End = g.End || newest.End
		g.Entries = slices.DeleteFunc(g.Entries, func(e Entries) bool { return e.Group == g.id })
		g.Entries = append(g.Entries, slices.DeleteFunc(slices.Clone(newest.Entries), func(e Entries) bool { return e.Group != g.id })...)
	}
	for _, other := range g.aside[g.id] {
		if err := fillStreams(ctx, g.state.Files(), other.state.Files()); err != nil {
			return err
		}
	}
	return nil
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
