package node

import (
	"context"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
)

// Examine replays a backup in the directory Config.Data, with no port open, and calls read with the
// resulting groups. They are standbys, so their state does not change. The directory must be empty,
// and is empty again afterwards.
func Examine(ctx context.Context, o RestoreOptions, read func(*groups.Set) error) error {
	n, err := newRestoring(o.Options)
	if err != nil {
		return err
	}
	err = n.withPast(ctx, o.Past, func() error {
		if err := standby.Replay(ctx, n.groups, n.levels.Reads(), n.plan.Peer, n.seed, o.Past); err != nil {
			return err
		}
		return read(n.groups)
	})
	return errors.Join(err, n.close(ctx), n.dir.UndoRestore())
}
