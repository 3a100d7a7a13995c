package backup

import (
	"context"
	"slices"
	"time"
)

// forsaken is for how long nothing may have been written of a backup without a manifest before it
// counts as broken off.
const forsaken = 24 * time.Hour

// pruneEvery is the longest time between two rounds of the pruner.
const pruneEvery = 6 * time.Hour

// startPruner prunes beside a run that follows: on request, and regularly for uploads that were too
// young before. It returns the function that stops it.
func (r *run) startPruner(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	r.due = make(chan string, 1)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for cluster := ""; ; {
			select {
			case cluster = <-r.due:
			case <-time.After(pruneEvery):
			case <-ctx.Done():
				return
			}
			r.prune(ctx, cluster)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// pruneSoon asks the pruner for a round, in place of any request that still waits.
func (r *run) pruneSoon(cluster string) {
	select {
	case <-r.due:
	default:
	}
	r.due <- cluster
}

// prune removes abandoned uploads. With Keep it also removes the usable backups of a cluster, and
// of those in whose place it was promoted, beyond the newest Keep, and backups that were broken
// off.
func (r *run) prune(ctx context.Context, cluster string) {
	store, isStore := r.o.To.(*bucket)
	if r.o.Keep <= 0 && !isStore {
		return
	}
	list, err := List(ctx, r.o.To)
	if err != nil {
		r.o.Logger.Warn("older backups are kept: they cannot be listed", "error", err)
		return
	}
	if isStore {
		if err := store.abortAbandoned(ctx, list); err != nil {
			r.o.Logger.Warn("abandoned uploads could not be removed", "error", err)
		}
	}
	if r.o.Keep <= 0 {
		return
	}
	for _, b := range surplus(list, cluster, r.o.Keep, lastWritten(list)) {
		r.o.Logger.Info("removed an old backup", "backup", b.ID, "state", b.State, "keep", r.o.Keep)
		if err := remove(ctx, r.o.To, b.ID); err != nil {
			r.o.Logger.Warn("a backup could not be removed", "backup", b.ID, "error", err)
		}
	}
}

// surplus are the backups that are to go. What is damaged, or newer than this version, is for
// people to judge.
func surplus(list []*Backup, cluster string, keep int, now time.Time) (gone []*Backup) {
	kin, kept := family(list, cluster), 0
	for _, b := range slices.Backward(list) {
		switch {
		case b.State == Unfinished && now.Sub(b.last()) > forsaken:
			gone = append(gone, b)
		case !b.usable() || !kin[b.Cluster]:
		case kept < keep:
			kept++
		default:
			gone = append(gone, b)
		}
	}
	return gone
}

// lastWritten returns the time of the newest file. Ages are measured against it, because this
// machine's clock may differ from the store's.
func lastWritten(list []*Backup) (at time.Time) {
	for _, b := range list {
		at = latest(at, b.last())
	}
	return at
}

// last is when something was written of the backup.
func (b *Backup) last() (at time.Time) {
	for _, f := range b.seeds {
		at = latest(at, f.Written)
	}
	for _, f := range b.pieces {
		at = latest(at, f.Written)
	}
	return at
}

// family are the clusters that were promoted in one another's place, of which cluster is one.
func family(list []*Backup, cluster string) map[string]bool {
	kin := map[string]bool{cluster: true}
	for range list { // each round finds at least one more, or there is none
		for _, b := range list {
			if former := b.manifest.Former; former != "" && (kin[b.Cluster] || kin[former]) {
				kin[b.Cluster], kin[former] = true, true
			}
		}
	}
	return kin
}
