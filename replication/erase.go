package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/log"
)

// The keeper reclaims the log only for space. These are the steps by which a caller removes old content regardless of
// space; see cmd/internal/site/erasure. Each keeps every condition under which the keeper drops a file.

// Waiting is told why a step of an erasure has to wait. lasting means that an operator may have to act.
type Waiting func(reason string, lasting bool)

// SealLog ends the log's current segment, and returns the last sealed one. It fails while the disk is full, and while
// Awaited returns an error.
func (n *Node) SealLog() (last uint64, err error) {
	if err := n.Awaited(); err != nil {
		return 0, err
	}
	return n.log.Seal()
}

var errFormerPrimary = errors.New("a former primary keeps its data until it has rejoined as a standby")

// Awaited returns an error if the log is kept for a site that is away. A quiet log outlasts that site's retention. If it
// were truncated, the standby would need a new snapshot, and a former primary could not export its unreplicated messages.
func (n *Node) Awaited() error {
	if n.opts.Fenced() {
		return errFormerPrimary
	}
	applied := n.applied()
	for _, h := range n.Holds() {
		away := h.State != HoldLost && h.Silent > min(holdGrace, n.opts.HoldSilence).Seconds()
		isMissing := func(group uint64) bool { return h.Positions[group] < applied[group] }
		if away && slices.ContainsFunc(slices.Collect(maps.Keys(h.Positions)), isMissing) {
			return fmt.Errorf("the log is kept for %s, which is unreachable: start it, or give it up with understudy standby forget", h.Name)
		}
	}
	return nil
}

// isOverdue reports whether a segment must go even if that frees little space.
func (k *keeper) isOverdue(s log.SegmentInfo) bool { return s.ID <= k.overdue && k.n.Awaited() == nil }

// inKeeper runs a function between two of the keeper's rounds.
func (n *Node) inKeeper(ctx context.Context, run func(*keeper)) error {
	done := make(chan struct{})
	select {
	case n.chores <- func(k *keeper) {
		defer close(done)
		run(k)
	}:
		<-done
		return n.ctx.Err()
	case <-n.ctx.Done():
		return n.ctx.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// insistOn repeats a step in the keeper's goroutine, until it returns no reason to wait.
func (n *Node) insistOn(ctx context.Context, waiting Waiting, step func(*keeper) (reason string)) error {
	for {
		var reason string
		if err := n.inKeeper(ctx, func(k *keeper) { reason = step(k) }); err != nil || reason == "" {
			return err
		}
		if err := n.Awaited(); err != nil {
			waiting(err.Error(), true)
		} else {
			waiting(reason, false)
		}
		task.Sleep(ctx, time.Second)
	}
}

// DropLog returns once the segments up to last are deleted or retired. Their live bodies move to the store.
func (n *Node) DropLog(ctx context.Context, last uint64, waiting Waiting) error {
	return n.insistOn(ctx, waiting, func(k *keeper) string {
		k.overdue = max(k.overdue, last)
		segments := n.segmentsAfter(n.history.lastRetired())
		if len(segments) == 0 || segments[0].ID > last {
			return ""
		}
		applied := n.applied()
		unsaved := func(r log.GroupRange) bool {
			return n.durableBefore(map[uint64]uint64{r.Group: min(r.Last, applied[r.Group])})
		}
		switch s := segments[0]; {
		case slices.ContainsFunc(s.Groups, unsaved):
			k.checkpoint(n.ctx, n.log.Stats().Bytes)
			return "saving the state"
		case n.held(segments):
			return "waiting for a standby or a backup to read the log"
		case n.inUse(s):
			return "waiting for a snapshot or a search that reads the log"
		case k.starved:
			return "waiting for disk space to which the remaining messages can move"
		case n.images.spent(s.ID):
			return renewingImages
		}
		return "moving the remaining messages out of the log"
	})
}

// Checkpoint returns once every group has written a checkpoint that began after the call.
func (n *Node) Checkpoint(ctx context.Context, waiting Waiting) error {
	left := n.replicas()
	return n.insistOn(ctx, waiting, func(k *keeper) string {
		k.await(n.ctx, func() {
			left = slices.DeleteFunc(left, func(g *Group) bool { return n.checkpointGroup(n.ctx, g) })
		})
		if len(left) > 0 {
			return "saving the state"
		}
		return ""
	})
}

const renewingImages = "waiting for the standbys to reach a new rewind image"

// RenewImages returns once no rewind image from before the call is left.
func (n *Node) RenewImages(ctx context.Context, waiting Waiting) error {
	var outdated uint64
	err := n.inKeeper(ctx, func(*keeper) {
		outdated = n.images.begun
		n.images.outdated = outdated
	})
	if err != nil {
		return err
	}
	return n.insistOn(ctx, waiting, func(*keeper) string {
		if len(n.images.list) > 0 && n.images.list[0].Number <= outdated {
			return renewingImages
		}
		return ""
	})
}

// DropHistory removes the history window's states, and its segments up to last.
func (n *Node) DropHistory(ctx context.Context, last uint64, waiting Waiting) error {
	return n.insistOn(ctx, waiting, func(*keeper) string { // the keeper saves no state meanwhile
		err := n.history.erase(last)
		if err == nil {
			err = n.history.saveRecord()
		}
		if err != nil {
			return "removing the message history: " + err.Error()
		}
		return ""
	})
}

func (h *history) erase(last uint64) (err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.readers > 0 {
		return errors.New("a search is running")
	}
	h.Cut = HistoryErased
	for err == nil && len(h.Retired) > 0 && h.Retired[0].ID <= last {
		err = h.dropSegment(false)
	}
	for err == nil && len(h.States) > 0 {
		err = h.dropState(0)
	}
	h.savedAt = time.Time{} // the new history needs a state to begin with
	return err
}
