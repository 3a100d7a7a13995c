package replication_test

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/simtest"
)

// faultyFS returns a file system on which operations of one kind fail with err while on is true.
func faultyFS(on *atomic.Bool, kind errorfs.OpKind, err error) vfs.FS {
	return errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if on.Load() && op.Kind == kind {
			return err
		}
		return nil
	}))
}

func TestFullDiskTurnsTheNodeReadOnlyUntilThereIsRoom(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var full atomic.Bool
		m := options(t, 1)
		m.opts.FS = faultyFS(&full, errorfs.OpCreate, syscall.ENOSPC)
		m.opts.SegmentBytes = 64 << 10
		m.start()
		defer m.stop()
		<-m.reg
		full.Store(true)
		accepted := uint64(0)
		var refused error
		eventually(t, "read-only", func() bool {
			if refused = m.group().Submit(simtest.Bytes(16<<10), 1); refused == nil {
				accepted++
				return false
			}
			return true
		})
		if !errors.Is(refused, replication.ErrReadOnly) {
			t.Errorf("submit: %v", refused)
		}
		if is, why := m.node.ReadOnly(); !is || !strings.Contains(why, "full") {
			t.Errorf("ReadOnly: %v, %q", is, why)
		}
		full.Store(false)
		eventually(t, "writable again", func() bool {
			is, _ := m.node.ReadOnly()
			return !is && m.machine.Count() == accepted
		})
		m.mustSubmit(0, 10)
		eventually(t, "goes on", func() bool { return m.machine.Count() == accepted+10 })
	})
}

// The submits exceed the window of unapplied bytes, so some are blocked when the disk fills. The
// disk reports ENOSPC only after all of them have started.
func TestASubmitThatWaitsWhenTheDiskFillsIsAnsweredOnceThereIsRoom(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		const submits = 100
		var full atomic.Bool
		var begun sync.WaitGroup
		begun.Add(submits)
		m := options(t, 1)
		m.opts.SegmentBytes = 1 << 20
		m.opts.FS = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if !full.Load() || op.Kind != errorfs.OpCreate {
				return nil
			}
			begun.Wait()
			return syscall.ENOSPC
		}))
		m.start()
		defer m.stop()
		<-m.reg
		full.Store(true)
		answers := make(chan error, submits)
		group, commands := m.group(), simtest.Bytes(128<<10)
		for range submits {
			go func() {
				begun.Done()
				answers <- group.Submit(commands, 1)
			}()
		}
		eventually(t, "read-only", func() bool {
			is, _ := m.node.ReadOnly()
			return is
		})
		if len(answers) == submits {
			t.Error("no submit waits")
		}
		full.Store(false)
		accepted := uint64(0)
		for range submits {
			select {
			case err := <-answers:
				if err == nil {
					accepted++
				} else if !errors.Is(err, replication.ErrReadOnly) {
					t.Errorf("submit: %v", err)
				}
			case <-within(t).Done():
				t.Fatal("a submit was not answered")
			}
		}
		eventually(t, "all that was accepted is applied", func() bool { return m.machine.Count() == accepted })
	})
}

func TestFullDiskGivesLeadershipUp(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var full [4]atomic.Bool
		ms := cluster(t, 3, func(m *member) {
			m.opts.FS = faultyFS(&full[m.opts.NodeID], errorfs.OpCreate, syscall.ENOSPC)
			m.opts.SegmentBytes = 64 << 10
		})
		for _, m := range ms {
			<-m.reg
		}
		leader := leaderOf(ms)
		full[leader].Store(true)
		eventually(t, "another leads", func() bool {
			_ = ms[leader].group().Submit(simtest.Bytes(16<<10), 1)
			now := leaderOf(ms)
			return now != 0 && now != leader
		})
		full[leader].Store(false)
		eventually(t, "writable again", func() bool {
			is, _ := ms[leader].node.ReadOnly()
			return !is
		})
	})
}

func TestFailedSyncIsFatal(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		m := options(t, 1)
		m.opts.FS = faultyFS(&broken, errorfs.OpFileSyncData, errors.New("the disk is on fire"))
		fatal := make(chan error, 10)
		m.opts.Fatal = func(err error) { fatal <- err }
		m.start()
		<-m.reg
		broken.Store(true)
		m.mustSubmit(0, 1)
		if err := <-fatal; !strings.Contains(err.Error(), "on fire") {
			t.Errorf("fatal: %v", err)
		}
		if n := m.machine.Count(); n != 0 {
			t.Errorf("%d values applied that are not on disk", n)
		}
		_ = m.node.Stop(within(t))
	})
}

// hangingFS returns a file system whose fdatasync, while on is true, blocks until answer is closed.
func hangingFS(on *atomic.Bool, answer <-chan struct{}) vfs.FS {
	return errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if on.Load() && op.Kind == errorfs.OpFileSyncData {
			<-answer
		}
		return nil
	}))
}

func TestADiskThatNeverAnswersEndsTheProcess(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var hung atomic.Bool
		answer := make(chan struct{})
		m := options(t, 1)
		m.opts.FS, m.opts.DiskSilence = hangingFS(&hung, answer), 20*m.opts.TickInterval
		fatal := make(chan error, 1)
		m.opts.Fatal = func(err error) { fatal <- err }
		m.start()
		<-m.reg
		hung.Store(true)
		m.mustSubmit(0, 1)
		select {
		case err := <-fatal:
			if !strings.Contains(err.Error(), "has not completed") || !strings.Contains(err.Error(), m.opts.Dir) {
				t.Errorf("fatal: %v", err)
			}
		case <-within(t).Done():
			t.Error("the node waits for ever")
		}
		close(answer)
		_ = m.node.Stop(within(t))
	})
}
