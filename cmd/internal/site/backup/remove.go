package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/link/wire"
)

// Predates reports whether the backup may have data from before a time.
func (b *Backup) Predates(t time.Time) bool {
	began := b.Began
	if b.manifest.Began != 0 { // it is by the cluster's clock
		began = time.UnixMilli(b.manifest.Began)
	}
	return !began.After(t)
}

// Remove removes some backups of a list, and returns those that it has removed. Each backup has its own snapshot, so
// the others stay restorable.
//
// Unless force is set, it removes nothing if one of them is unfinished, or if no later backup of its cluster or of a
// successor stays and has just been read back intact. The removal would then cost the latest recovery point.
func Remove(ctx context.Context, list []*Backup, ids []string, force bool) (removed []*Backup, err error) {
	var gone []*Backup
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		at := slices.IndexFunc(list, func(b *Backup) bool { return b.ID == id })
		if at < 0 {
			return nil, fmt.Errorf("there is no backup %s: understudy backup list shows the IDs", id)
		}
		gone = append(gone, list[at])
	}
	for _, b := range gone {
		if force {
			break
		}
		if b.State == Unfinished {
			return nil, fmt.Errorf("backup %s may be in progress: wait for it, or add --force", b.ID)
		}
		replaces := func(x *Backup) bool {
			return !slices.Contains(gone, x) && x.follows(ctx, b, list) && x.intact(ctx) == nil
		}
		if !slices.ContainsFunc(list, replaces) {
			return nil, fmt.Errorf("no later intact backup would replace %s: take one first, or add --force", b.ID)
		}
	}
	for _, b := range gone {
		if err := remove(ctx, b.in, b.ID); err != nil {
			return removed, fmt.Errorf("backup %s is not removed completely, so repeat the command with --force: %w", b.ID, err)
		}
		removed = append(removed, b)
	}
	return removed, nil
}

// follows reports whether b restores the data of another backup's cluster to the same time or a later one.
func (b *Backup) follows(ctx context.Context, other *Backup, list []*Backup) bool {
	if b.State != Whole || other.Cluster == "" || !slices.Contains(Own(list, b.Cluster), other) {
		return false
	}
	if !b.Until.Before(other.Until) {
		return true
	}
	if b.Cluster != other.Cluster || other.State != Whole {
		return false
	}
	// An idle cluster's recovery point advances seldom, so the entries decide.
	own, err := b.end(ctx)
	last, failure := other.end(ctx)
	isMissing := func(p wire.Position) bool {
		return !slices.ContainsFunc(own.At, func(x wire.Position) bool { return x.Group == p.Group && x.Index >= p.Index })
	}
	return err == nil && failure == nil && !slices.ContainsFunc(last.At, isMissing)
}
