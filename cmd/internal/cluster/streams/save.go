package streams

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
)

// saveTimeout ends the wait for a checkpoint, which a full disk delays.
const saveTimeout = 5 * time.Second

// Save makes a checkpoint of a replica, and reports whether that is on disk. Until then a crash loses the fetched
// messages, because no row lists their files.
func Save(ctx context.Context, r *groups.Replica) bool {
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	done := make(chan error, 1)
	begun := false
	if r.Raft().BetweenEntries(ctx, func() { begun = r.State.Checkpoint(func(err error) { done <- err }) }) != nil || !begun {
		return false
	}
	select {
	case err := <-done:
		return err == nil
	case <-ctx.Done():
		return false
	}
}
