package log

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// withSealedSegment returns a log whose first segment is sealed, and has entry 1 of the groups 1 and 2.
func withSealedSegment(t *testing.T, o Options) (*Log, SegmentInfo) {
	l := mustOpen(t, o)
	for _, group := range []uint64{1, 2} {
		appendSync(t, l.Group(group), Write{Entries: testEntries(group, 1, 1, 4, 100)})
	}
	l = reopen(t, l)
	t.Cleanup(func() { _ = l.Close() })
	return l, l.Segments()[0]
}

func TestASegmentStaysUntilTheTruncationOfEachGroupIsOnDisk(t *testing.T) {
	for _, unwritten := range []uint64{1, 2} {
		l, s := withSealedSegment(t, testOptions(t, vfs.NewMem()))
		l.Group(3-unwritten).TruncateTo(1, 4)
		mustFlush(t, l)
		g := l.Group(unwritten)
		g.mu.Lock()
		g.index.truncate(position{1, 4}) // without its record, as on a full disk
		g.mu.Unlock()
		if err := l.Drop(s.ID); !errors.Is(err, ErrNeeded) {
			t.Errorf("without the truncation of group %d, Drop returns %v", unwritten, err)
		}
	}
}

func TestAFailedRemovalOfASegmentIsFatalUnlessTheDiskIsFull(t *testing.T) {
	for failure, want := range map[error]bool{syscall.EIO: true, syscall.ENOSPC: false} {
		var path atomic.Value
		o := testOptions(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			return map[bool]error{true: failure}[op.Path == path.Load() && op.Kind == errorfs.OpRemove]
		})))
		fatal := false
		o.Fatal = func(error) { fatal = true }
		l, s := withSealedSegment(t, o)
		l.Group(1).TruncateTo(1, 4)
		l.Group(2).TruncateTo(1, 4)
		path.Store(l.segmentPath(s.ID))
		if err := l.Drop(s.ID); !errors.Is(err, failure) || fatal != want {
			t.Errorf("after %v, Drop returns %v, which is fatal: %v", failure, err, fatal)
		}
	}
}
