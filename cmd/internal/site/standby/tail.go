package standby

import (
	"context"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// tailBytesMax bounds how much of each group's log is searched for unreplicated messages.
const tailBytesMax = 4 << 20

// tail is what a fenced node knows of its unreplicated messages. It is not saved: the promoted
// cluster repeats its fence every 30 seconds.
type tail struct {
	counted   atomic.Bool
	publishes atomic.Uint64 // a lower bound
	lossless  atomic.Bool   // no unreplicated message was confirmed
}

// Lossless reports whether this cluster was promoted with every confirmed message.
func (s *Site) Lossless() bool {
	return s.reports.get().NothingCanMissing && !s.groups.Link(groups.System).Revived()
}

// HeardLossless records that the cluster that has replaced this one has every confirmed message.
func (s *Site) HeardLossless() { s.tail.lossless.Store(true) }

// countTail counts, once, the publishes that the promoted cluster has not replicated.
func (s *Site) countTail(ctx context.Context, f wire.Fence, cuts map[uint64]entry.Position) {
	if f.Planned || s.tail.counted.Swap(true) {
		return
	}
	for _, g := range s.groups.All() {
		cut := cuts[g]
		if r, err := s.linkLog(g).Read(ctx, cut.Index, cut.Term, cut.Hash, tailBytesMax); err == nil {
			s.tail.publishes.Add(countPublishes(r.Entries, s.groups.Link(g).Fence.FencedAt))
		}
	}
}

// countPublishes counts the publishes in the log entries before the one that fenced the group.
func countPublishes(entries []replication.LinkEntry, fence uint64) (n uint64) {
	for _, x := range entries {
		if x.Own || x.Index >= fence || entry.IsReplay(x.Data) {
			continue
		}
		e, err := entry.Read(x.Data)
		if err != nil {
			continue
		}
		for b, ok := e.Next(); ok; b, ok = e.Next() {
			for cmd, rest, err := entry.Next(b.Commands); err == nil; cmd, rest, err = entry.Next(rest) {
				if cmd.Kind() == entry.KindPublish {
					n++
				}
			}
		}
	}
	return n
}
