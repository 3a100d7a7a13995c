package replication

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/task"
)

// Raft panics if its storage fails, and the group's goroutine must not wait for peers. So Raft gets no
// entries while a damaged one is being fetched, and asks again later. raft.Storage does not allow that,
// so damage_raft_test.go pins the library's version and its reactions.

// sentEntriesBytes limits the entries of one message. The limit for committed entries is higher, which lets
// Entries recognize Raft's search for membership changes.
const sentEntriesBytes = 1 << 20

// awaitedEntry is the state of Raft's reads of damaged entries.
type awaitedEntry struct {
	index    uint64 // the entry that is being fetched, or 0
	applying bool   // Raft is collecting committed entries
	blocked  bool   // the first of those is not available
	// gone is an unapplied entry that no other replica had at the last attempt, or 0. Safe from any goroutine.
	gone atomic.Uint64
}

// Entries implements raft.Storage.
func (s storage) Entries(lo, hi, size uint64) ([]*pb.Entry, error) {
	g := s.group
	if g.awaited.index != lo {
		entries, err := g.entriesAtHand(lo, hi, size)
		if !unreadable(err) {
			return entries, err
		}
		g.awaitEntry(lo)
	}
	g.awaited.blocked = true
	if size > sentEntriesBytes && !g.awaited.applying {
		// Raft is about to campaign, unless a membership change is unapplied. The entry may be one.
		return []*pb.Entry{{Type: pb.EntryConfChangeV2.Enum()}}, nil
	}
	return nil, nil
}

// advance processes Raft's next Ready, and reports whether another may follow.
func (g *Group) advance() bool {
	if !g.raw.HasReady() {
		return false
	}
	rd := g.takeReady()
	idle := g.awaited.blocked && len(rd.Messages) == 0
	g.ready(rd)
	return !idle
}

// takeReady returns Raft's next Ready. Entries must know that Raft is collecting it, or the invented entry would be applied.
func (g *Group) takeReady() raft.Ready {
	g.awaited.blocked = false
	g.awaited.applying = true
	rd := g.raw.Ready()
	g.awaited.applying = false
	return rd
}

// awaitEntry fetches a damaged entry in the background, unless another is being fetched.
func (g *Group) awaitEntry(index uint64) {
	if g.awaited.index != 0 {
		return
	}
	g.awaited.index = index
	g.env.spawn(func(ctx context.Context) {
		err := g.fetchRun(index)
		g.awaited.gone.Store(index * bit(errors.Is(err, errEntryGone)))
		if err != nil {
			task.Sleep(ctx, g.env.electionTime()/2)
		}
		g.in.put(event{kind: eventCall, call: func(g *Group) { g.awaited.index = 0 }})
	})
}

// fetchRun fetches a damaged entry, and some of those that follow it directly. It returns the first one's error.
func (g *Group) fetchRun(index uint64) error {
	e, err := g.env.fetchEntry(g, index)
	for total := 0; e != nil && total < fetchedBytes/8; {
		total += weightOf(e)
		index++
		if _, err := g.log.Entries(index, index+1, 0); !unreadable(err) {
			break
		}
		e, _ = g.env.fetchEntry(g, index)
	}
	return err
}

// Unusable returns an error if a replica cannot continue, because an entry that it has yet to apply is
// damaged, and the other replicas do not have it. Safe from any goroutine.
func (n *Node) Unusable() error {
	for _, g := range n.all() {
		index := g.awaited.gone.Load()
		if applied, _ := g.machine.Applied(); index <= applied {
			continue
		}
		if _, err := g.entriesAtHand(index, index+1, 0); unreadable(err) {
			return fmt.Errorf("%w: %w", err, errEntryGone)
		}
	}
	return nil
}
