package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/link/wire"
)

// Times order the backups of one history. This file finds backups whose histories have diverged.

// refuseReplaced returns an error if b's cluster had a successor at the time at, which may be zero for
// the end. A manifest does not show whether the successor has replaced that cluster, or is a copy for
// a test, so the operator has to choose.
func (b *Backup) refuseReplaced(usable []*Backup, at time.Time) error {
	own := b.manifest.Seed.Generation
	for _, x := range slices.Backward(usable) {
		if later := x.manifest.Seed.Generation; later.Over(own) && (at.IsZero() || !at.Before(x.From)) {
			return fmt.Errorf("the backups have two histories. %s (generation %d, until %s) is of a cluster that was promoted or restored later "+
				"than that of %s (generation %d, until %s). If that cluster has served the clients, add --backup %[1]s, and otherwise --backup %[4]s",
				x.ID, later.Number, moment(x.Until), b.ID, own.Number, moment(b.Until))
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
