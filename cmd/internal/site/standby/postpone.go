package standby

import (
	"context"
	"maps"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/relocate"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

// This file keeps a standby or a restore from replaying an entry that would discard its only
// complete copy of a moved vhost.

// replayable returns the entries that may be replayed now, and why the next one may not.
func (r *replica) replayable(entries []entry.Replay) ([]entry.Replay, *link.Postponed) {
	for i := range entries {
		discards := relocate.DiscardsIn(entries[i].Inner)
		if err := discards.Check(context.Background(), r.set); err != nil {
			ready := func(ctx context.Context) bool { return discards.Check(ctx, r.set) == nil }
			return entries[:i], &link.Postponed{Index: entries[i].Position.Index, Reason: err, Ready: ready}
		}
	}
	return entries, nil
}

// replayAll replays the entries of a backup. It reads the backup again for the groups that had to
// wait for later entries of other groups. A group whose wait does not end stops early, but after
// the backup's recovery point: the entries that it waits for were committed before its next one.
func (x *replaying) replayAll(ctx context.Context, past Past) error {
	x.postponed = map[uint64]*link.Postponed{}
	var resumed map[uint64]*link.Postponed // nil in the first pass
	for {
		err := past.Entries(ctx, func(group uint64, item wire.Item) error {
			if p := resumed[group]; resumed != nil && (p == nil || item.Index < p.Index) {
				return nil
			}
			return x.take(ctx, group, item)
		})
		if err != nil {
			return err
		}
		if err := x.flush(ctx); err != nil {
			return err
		}
		resumed = maps.Clone(x.postponed)
		maps.DeleteFunc(resumed, func(_ uint64, p *link.Postponed) bool { return !p.Ready(ctx) })
		if len(resumed) == 0 {
			return ctx.Err()
		}
		for group := range resumed {
			delete(x.postponed, group)
		}
	}
}
