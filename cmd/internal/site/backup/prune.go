package backup

import (
	"context"
	"log/slog"
	"slices"
	"time"
)

const (
	// unfinishedExpiry is the time without a write after which a backup that has no manifest counts
	// as abandoned.
	unfinishedExpiry = 24 * time.Hour
	// clusterExpiry is the time without a backup after which a related cluster counts as gone. It
	// exceeds a weekly schedule.
	clusterExpiry = 8 * 24 * time.Hour
)

// Prune removes the backups of a list that are older than the newest keep intact ones, and
// abandoned unfinished backups. It returns the IDs of the removed backups, and logs its failures. A
// keep of 0 keeps all. current is the caller's newest backup, which is never removed. A span above 0
// also keeps the usable backups that end less than that before current begins. Each failover begins a
// backup, and would otherwise shorten the time that can be restored.
//
// Prune is the only function that removes older backups unasked. A backup counts as intact only if it has
// passed Check since it was listed, so Prune reads the backups that it keeps.
func Prune(ctx context.Context, list []*Backup, current *Backup, keep int, span time.Duration, log *slog.Logger) (removed []string) {
	if keep <= 0 {
		return nil
	}
	if later := successor(list, current); later != nil {
		log.Warn("older backups are kept while a later primary uses the same destination, or a recent backup is unreadable",
			"cluster", later.Cluster, "backup", later.ID)
		return nil
	}
	recent := func(b *Backup) bool { return span > 0 && b.usable() && current.From.Sub(b.Until) < span }
	gone := slices.DeleteFunc(surplus(list, current, keep, func(b *Backup) bool { return b.State == Whole }), recent)
	if len(gone) > 0 {
		intact := func(b *Backup) bool { return b.State == Whole && b.counts(ctx, log) }
		gone = slices.DeleteFunc(surplus(list, current, keep, intact), recent)
	}
	for _, b := range append(gone, abandoned(list)...) {
		if err := remove(ctx, b.in, b.ID); err != nil {
			log.Warn("a backup could not be removed", "backup", b.ID, "error", err)
			continue
		}
		log.Info("removed an old backup", "backup", b.ID, "state", b.State, "keep", keep)
		removed = append(removed, b.ID)
	}
	return removed
}

// counts reports whether the backup is intact, and logs the reason if it is not.
func (b *Backup) counts(ctx context.Context, log *slog.Logger) bool {
	err := b.intact(ctx)
	if err != nil && ctx.Err() == nil {
		log.Warn("a backup is damaged or unreadable, so an older one is kept in its place", "backup", b.ID, "error", err)
	}
	return err == nil
}

// successor returns a recent backup of a later primary, or nil. If there is one, current is from a
// former primary that has missed the failover, or from the original of a restored cluster. A
// backup whose manifest is unreadable may be such a one.
func successor(list []*Backup, current *Backup) *Backup {
	for _, b := range Related(list, current.Cluster) {
		later := b.manifest.Seed.Generation.Over(current.manifest.Seed.Generation) || b.listed.state == Unreadable
		if later && current.From.Sub(b.written()) < unfinishedExpiry {
			return b
		}
	}
	return nil
}

// surplus returns the backups that are older than the newest keep intact ones of current's series.
// Of each other cluster that may still exist, it spares the newest intact backup and the one with
// the latest recovery point. Backups that have a damaged or unreadable manifest, or a newer format,
// are left to the operator.
func surplus(list []*Backup, current *Backup, keep int, intact func(*Backup) bool) (gone []*Backup) {
	last := lastBackups(list)
	saved := map[string]bool{} // the clusters of which an intact backup is kept
	for _, b := range slices.Backward(series(list, current)) {
		furthest := b.Cluster != current.Cluster && b.written().Equal(last[b.Cluster])
		needed := keep > 0 || ((furthest || !saved[b.Cluster]) && current.From.Sub(last[b.Cluster]) < clusterExpiry)
		switch {
		case needed && intact(b):
			if b.continuous() || !current.continuous() || !hasEarlierSpan(list, b) {
				keep--
			}
			saved[b.Cluster] = true
		case !needed && b != current && current.replaces(b, list):
			gone = append(gone, b)
		}
	}
	return gone
}

// continuous reports whether the backup covers a span of time, rather than one moment.
func (b *Backup) continuous() bool {
	extended := len(b.pieces) > 0 && !b.completed.IsZero() && b.pieces[len(b.pieces)-1].Written.After(b.completed)
	return b.manifest.Continuous || extended
}

// replaces reports whether b's retention applies to another backup. A single backup does not have the
// times that a continuous one covers, and so replaces none while continuous backups may still be written.
func (b *Backup) replaces(other *Backup, list []*Backup) bool {
	recent := func(x *Backup) bool { return x.continuous() && b.From.Sub(x.written()) < clusterExpiry }
	return b.continuous() || !other.continuous() || other.State == Damaged || !slices.ContainsFunc(Related(list, b.Cluster), recent)
}

// hasEarlierSpan reports whether a continuous backup of b's cluster began before b.
func hasEarlierSpan(list []*Backup, b *Backup) bool {
	return slices.ContainsFunc(list, func(x *Backup) bool { return x.Cluster == b.Cluster && x.continuous() && x.From.Before(b.From) })
}

// series returns the backups of current's cluster, and those of the related clusters that stored
// nothing after the oldest of them began. Other related clusters run at the same time, as a restored
// copy does beside its original, and each has its own retention.
func series(list []*Backup, current *Backup) []*Backup {
	began := current.From
	for _, b := range list {
		if b.Cluster == current.Cluster && b.readable() && b.From.Before(began) {
			began = b.From
		}
	}
	last := lastBackups(list)
	return slices.DeleteFunc(Related(list, current.Cluster), func(b *Backup) bool {
		return !b.readable() || (b.Cluster != current.Cluster && last[b.Cluster].After(began))
	})
}

// lastBackups returns the latest time up to which each cluster has written a backup.
func lastBackups(list []*Backup) map[string]time.Time {
	last := map[string]time.Time{}
	for _, b := range list {
		last[b.Cluster] = latest(last[b.Cluster], b.written())
	}
	return last
}

// written returns the recovery point that the backup would have without its damage notes.
func (b *Backup) written() time.Time { return latest(b.Until, b.listed.until) }

// abandoned returns the unfinished backups that are no longer written. Ages are measured against
// the newest file, because this host's clock may differ from the store's.
func abandoned(list []*Backup) []*Backup {
	var now time.Time
	for _, b := range list {
		now = latest(now, b.last())
	}
	return slices.DeleteFunc(slices.Clone(list), func(b *Backup) bool {
		return b.State != Unfinished || now.Sub(b.last()) <= unfinishedExpiry
	})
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
// damaged or unreadable backups whose cluster is unknown.
func Related(list []*Backup, cluster string) []*Backup {
	kin := family(list, cluster)
	return slices.DeleteFunc(slices.Clone(list), func(b *Backup) bool {
		return !kin[b.Cluster] && (b.Cluster != "" || (b.State != Damaged && b.State != Unreadable))
	})
}
