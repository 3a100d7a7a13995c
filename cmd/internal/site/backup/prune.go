package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
)

// unfinishedExpiry is the time without a write after which a backup that has no manifest counts as
// abandoned.
const unfinishedExpiry = 24 * time.Hour

// pruneEvery is the longest time between two searches for old backups and abandoned uploads to
// delete.
const pruneEvery = 6 * time.Hour

// startPruner prunes in the background of a continuous backup: on request, and periodically for
// uploads that were too recent to remove before. It returns the function that stops the pruner.
func (r *run) startPruner(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	r.due = make(chan string, 1)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer panics.Recover(r.o.Logger, panics.Task, nil)
		for cluster := ""; ; {
			select {
			case cluster = <-r.due:
			case <-time.After(pruneEvery):
			case <-ctx.Done():
				return
			}
			if err := r.prune(ctx, cluster, ""); err != nil && ctx.Err() == nil {
				r.o.Logger.Warn("the backups were not pruned", "error", err)
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// pruneSoon requests a pruning of the cluster's backups, replacing any pending request.
func (r *run) pruneSoon(cluster string) {
	select {
	case <-r.due:
	default:
	}
	r.due <- cluster
}

// prune removes abandoned S3 uploads. If Keep is set, it also removes abandoned unfinished backups,
// and all but the newest Keep usable backups of the cluster and of the clusters related to it by
// promotions. It first verifies the newest of those, unless its ID is verified. If that fails, it
// removes no backup and returns the reason.
func (r *run) prune(ctx context.Context, cluster, verified string) error {
	store, isStore := r.o.To.(*bucket)
	if r.o.Keep <= 0 && !isStore {
		return nil
	}
	list, err := List(ctx, r.o.To)
	if err != nil {
		r.o.Logger.Warn("older backups are kept: they cannot be listed", "error", err)
		return nil
	}
	if isStore {
		if err := store.abortAbandoned(ctx, list); err != nil {
			r.o.Logger.Warn("abandoned uploads could not be removed", "error", err)
		}
	}
	if r.o.Keep <= 0 {
		return nil
	}
	gone := surplus(list, cluster, r.o.Keep, lastWritten(list))
	if slices.ContainsFunc(gone, (*Backup).usable) {
		if err := verifyNewest(ctx, Related(list, cluster), verified); err != nil {
			return fmt.Errorf("older backups are kept, because the newest could not be verified: %w", err)
		}
	}
	for _, b := range gone {
		r.o.Logger.Info("removed an old backup", "backup", b.ID, "state", b.State, "keep", r.o.Keep)
		if err := remove(ctx, r.o.To, b.ID); err != nil {
			r.o.Logger.Warn("a backup could not be removed", "backup", b.ID, "error", err)
		}
	}
	return nil
}

// verifyNewest returns nil if the newest usable backup of a list is intact, or has the ID verified.
func verifyNewest(ctx context.Context, list []*Backup, verified string) error {
	for _, b := range slices.Backward(list) {
		switch {
		case b.ID == verified:
			return nil
		case b.usable():
			return b.intact(ctx)
		}
	}
	return errors.New("no backup is usable")
}

// surplus returns the backups to remove. Damaged backups and those of a newer format are left to
// the operator.
func surplus(list []*Backup, cluster string, keep int, now time.Time) (gone []*Backup) {
	kin, kept := family(list, cluster), 0
	for _, b := range slices.Backward(list) {
		switch {
		case b.State == Unfinished && now.Sub(b.last()) > unfinishedExpiry:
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

// last returns the time at which the backup's newest snapshot or log file was written.
func (b *Backup) last() (at time.Time) {
	for _, f := range b.seeds {
		at = latest(at, f.Written)
	}
	for _, f := range b.pieces {
		at = latest(at, f.Written)
	}
	return at
}

// family returns the IDs of cluster and of all clusters related to it by a chain of promotions.
func family(list []*Backup, cluster string) map[string]bool {
	kin := map[string]bool{cluster: true}
	for range list { // no chain of promotions is longer than the list
		for _, b := range list {
			if former := b.manifest.Former; former != "" && (kin[b.Cluster] || kin[former]) {
				kin[b.Cluster], kin[former] = true, true
			}
		}
	}
	return kin
}

// Related returns the backups of a cluster and of the clusters related to it by promotions, and the
// backups that are too damaged to name their cluster.
func Related(list []*Backup, cluster string) []*Backup {
	kin := family(list, cluster)
	return slices.DeleteFunc(slices.Clone(list), func(b *Backup) bool {
		return !kin[b.Cluster] && (b.Cluster != "" || b.State != Damaged)
	})
}

// Superseded returns the backups that may be removed once current is verified, if keep backups are
// to be kept; 0 keeps all. It returns none while a later primary writes to the same location,
// because the caller is then a former primary that has missed the failover.
func Superseded(list []*Backup, current *Backup, keep int) []*Backup {
	replaced := slices.ContainsFunc(Related(list, current.Cluster), func(b *Backup) bool {
		return b.manifest.Seed.Generation.Over(current.manifest.Seed.Generation) && current.From.Sub(b.Until) < unfinishedExpiry
	})
	if keep == 0 || replaced {
		return nil
	}
	return slices.DeleteFunc(surplus(list, current.Cluster, keep, lastWritten(list)), func(b *Backup) bool { return b == current })
}

// Remove deletes the files of a backup that List has returned.
func (b *Backup) Remove(ctx context.Context) error { return remove(ctx, b.in, b.ID) }
