package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/link/wire"
)

// Times order the backups of one history. This file finds backups whose histories have diverged.

// restoredVersion is the UUID version, reserved for custom use, that marks the ID of a restored cluster. Every
// manifest thus shows whether its cluster was promoted, which ends the original, or restored, which may copy it.
const restoredVersion = 8

// NewRestoredID returns an ID for a cluster that is restored from a backup.
func NewRestoredID() string {
	id := uuid.New()
	id[6] = restoredVersion<<4 | id[6]&0x0f
	return id.String()
}

func isRestored(cluster string) bool {
	id, err := uuid.Parse(cluster)
	return err == nil && id.Version() == restoredVersion
}

// ancestry returns a cluster and those from which it descends, the nearest first.
func ancestry(list []*Backup, cluster string) (line []string) {
	for cluster != "" && !slices.Contains(line, cluster) {
		line = append(line, cluster)
		if i := slices.IndexFunc(list, func(b *Backup) bool { return b.Cluster == cluster && b.manifest.Former != "" }); i >= 0 {
			cluster = list[i].manifest.Former
		}
	}
	return line
}

// Own is Related without the backups of a cluster's copies, and of any other cluster from which it does not descend.
func Own(list []*Backup, cluster string) []*Backup {
	line := ancestry(list, cluster)
	return slices.DeleteFunc(Related(list, cluster), func(b *Backup) bool { return b.Cluster != "" && !slices.Contains(line, b.Cluster) })
}

// history sums up the backups of a founded or restored cluster, and of its successors by failover.
type history struct {
	began      time.Time
	last       *Backup // the one with the latest recovery point
	continuous bool
}

// histories returns the history of each backup.
func histories(usable []*Backup) map[*Backup]*history {
	of, byOrigin := map[*Backup]*history{}, map[string]*history{}
	for _, b := range usable {
		origin, line := "", ancestry(usable, b.Cluster)
		if i := slices.IndexFunc(line, isRestored); i >= 0 {
			origin = line[i]
		}
		h, began := byOrigin[origin], latest(b.From, b.Began)
		if h == nil {
			h = &history{began: began, last: b}
			byOrigin[origin] = h
		}
		if began.Before(h.began) {
			h.began = began
		}
		if b.Until.After(h.last.Until) {
			h.last = b
		}
		h.continuous = h.continuous || b.continuous()
		of[b] = h
	}
	return of
}

// refuseCopy returns an error if b's history or another may be that of a copy at the time at, which may be zero for
// the end. That is so if both ran at once, or if b's has not resumed the continuous backups, as a held cluster does not.
func (b *Backup) refuseCopy(usable []*Backup, at time.Time) error {
	of := histories(usable)
	own := of[b]
	for _, x := range slices.Backward(usable) {
		other := of[x]
		both := latest(own.began, other.began)
		if other == own || (!at.IsZero() && at.Before(both)) {
			continue
		}
		atOnce := !own.last.Until.Before(both) && !other.last.Until.Before(both)
		if !atOnce && (own.continuous || !other.continuous || own.began.Before(other.began)) {
			continue
		}
		rival, err := latestCovering(slices.DeleteFunc(slices.Clone(usable), func(y *Backup) bool { return of[y] != other }), at)
		if err != nil {
			rival = other.last
		}
		return fmt.Errorf("the backups have two histories, of which one may be that of a restored copy. For cluster %s (until %s), "+
			"add --backup %s, and for cluster %s (until %s), add --backup %s. Choose the cluster that has served the clients",
			rival.Cluster, moment(rival.Until), rival.ID, b.Cluster, moment(b.Until), b.ID)
	}
	return nil
}

// refuseReplaced returns an error if b's cluster had a successor at the time at, which may be zero for
// the end. A manifest does not show whether the successor has replaced that cluster, or is a copy for
// a test, so the operator has to choose.
func (b *Backup) refuseReplaced(usable []*Backup, at time.Time) error {
	own := b.manifest.Seed.Generation
	for _, x := range slices.Backward(usable) {
		if later := x.manifest.Seed.Generation; later.Over(own) && (at.IsZero() || !at.Before(x.From)) {
			return fmt.Errorf("the backups have two histories. %s (until %s) is of a cluster that was promoted or restored later "+
				"than that of %s (until %s). If that cluster has served the clients, add --backup %[1]s, and otherwise --backup %[3]s",
				x.ID, moment(x.Until), b.ID, moment(b.Until))
		}
	}
	return nil
}

// Ahead returns the earlier backups of b's cluster that have entries beyond one of b's snapshots. The
// cluster has lost those entries, so b lacks them. A backup that cannot be read is left out.
func (b *Backup) Ahead(ctx context.Context, list []*Backup) []*Backup {
	return slices.DeleteFunc(slices.Clone(list), func(x *Backup) bool {
		if x.Cluster != b.Cluster || !x.usable() || !x.Until.Before(b.From) {
			return true
		}
		end, err := x.end(ctx)
		return err != nil || !slices.ContainsFunc(b.manifest.Seed.Files, func(f wire.SeedFile) bool {
			beyond := func(at wire.Position) bool { return at.Group == f.Position.Group && at.Index > f.Position.Index }
			return f.Stamp > x.Until.UnixMilli() && slices.ContainsFunc(end.At, beyond)
		})
	})
}
