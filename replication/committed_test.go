package replication_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/internal/replay"
)

// led waits until all nodes are registered, and returns the leader's id.
func led(t *testing.T, ms map[uint64]*member) (leader uint64) {
	t.Helper()
	for _, m := range ms {
		<-m.reg
	}
	eventually(t, "one leads", func() bool {
		leader = leaderOf(ms)
		return leader != 0
	})
	return leader
}

// A follower whose disk hangs applies nothing, but Committed must still return the group's current
// commit index.
func TestANodeWhoseDiskStallsReturnsTheGroupsCommitIndex(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var stalled atomic.Uint64 // the id of the node whose disk hangs
		goes := make(chan struct{})
		resume := sync.OnceFunc(func() {
			stalled.Store(0)
			close(goes)
		})
		ms := cluster(t, 3, func(m *member) {
			m.opts.SegmentBytes = 1 << 20 // small segments, because the files are in memory
			m.opts.FS = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileSyncData && stalled.Load() == m.opts.NodeID {
					<-goes
				}
				return nil
			}))
		})
		t.Cleanup(resume) // a node cannot stop while its disk hangs
		leader := led(t, ms)
		slow := ms[leader%3+1]
		stalled.Store(slow.opts.NodeID)
		ms[leader].mustSubmit(0, 100)
		eventually(t, "the others have applied", func() bool { return ms[leader].machine.Count() == 100 })
		applied, _ := ms[leader].machine.Applied()
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		index, err := slow.group().Committed(ctx)
		if at, _ := slow.machine.Applied(); err != nil || index < applied || at >= applied {
			t.Errorf("it tells %d, %v; the leader has applied %d, it %d", index, err, applied, at)
		}
	})
}

func TestCommittedFailsWithoutAMajority(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		ms := cluster(t, 3)
		leader := led(t, ms)
		for _, m := range ms {
			if m.opts.NodeID != leader {
				m.stop()
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if index, err := ms[leader].group().Committed(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("it tells %d, %v", index, err)
		}
	})
}

func TestANodeIsAloneOnlyUntilItsGroupGainsAMember(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		ms := cluster(t, 1)
		m := ms[led(t, ms)]
		committed, err := m.group().Committed(t.Context())
		if index, alone := m.group().AloneSince(); err != nil || !alone || index != committed {
			t.Fatalf("alone is %v since %d, with the commit index %d: %v", alone, index, committed, err)
		}
		if err := m.node.AddMember(t.Context(), 2, peerAddress(2)); err != nil {
			t.Fatal(err)
		}
		_, err = m.group().Committed(t.Context())
		if _, alone := m.group().AloneSince(); alone || err != nil {
			t.Errorf("alone is %v beside a learner: %v", alone, err)
		}
	})
}
