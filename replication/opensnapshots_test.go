package replication_test

import (
	"context"
	"io"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/simtest"
)

// countingMachine counts its open snapshots, and fails the test if one is misused.
type countingMachine struct {
	*simtest.Machine
	t       *testing.T
	taking  func() // runs before a snapshot is returned
	endless bool   // snapshots write until their writer fails

	stopping chan struct{}   // closed just before Stop is called
	watchdog context.Context // ends an endless snapshot after a real-time timeout, in case Stop fails to interrupt it

	taken, open, writing atomic.Int32
}

type countedSnapshot struct {
	replication.Snapshot
	m      *countingMachine
	closed atomic.Bool
}

func (m *countingMachine) Snapshot() (replication.Snapshot, error) {
	s, err := m.Machine.Snapshot()
	m.open.Add(1)
	m.taken.Add(1)
	m.taking()
	return &countedSnapshot{Snapshot: s, m: m}, err
}

func (s *countedSnapshot) WriteWhole(w io.Writer) (n int64, err error) {
	if s.closed.Load() {
		s.m.t.Error("a closed snapshot is read")
	}
	s.m.writing.Add(1)
	defer s.m.writing.Add(-1)
	// Stop waits for this call on a mutex, which halts simulated time, so the loop must not sleep.
	for s.m.endless && err == nil && s.m.watchdog.Err() == nil {
		_, err = w.Write([]byte{0})
		<-s.m.stopping
		runtime.Gosched()
	}
	return 0, err
}

func (s *countedSnapshot) Close() error {
	if s.closed.Swap(true) || s.m.writing.Load() > 0 {
		s.m.t.Error("a snapshot is closed twice, or while it is read")
	}
	s.m.open.Add(-1)
	return nil
}

// stopScene is a node that is about to stop.
type stopScene struct {
	*member
	counts *countingMachine
}

func (s stopScene) export() *replication.Export {
	e, err := s.group().Export(within(s.t))
	if err != nil {
		s.t.Fatal(err)
	}
	return e
}

// delaySnapshots makes a snapshot take until the node is stopping.
func (s stopScene) delaySnapshots() {
	g := s.group()
	s.counts.taking = func() {
		for g.Submit(simtest.Value(0), 1) == nil {
			time.Sleep(time.Millisecond)
		}
	}
}

// stopScenes are test cases that each put a snapshot into a different state before the node stops.
// Each returns the check to run after the stop.
var stopScenes = map[string]func(*testing.T, stopScene) func(){
	"taken for a follower": func(t *testing.T, s stopScene) func() {
		s.delaySnapshots()
		node := s.node
		ctx := within(t)
		address := joiner(t, s.network, 2).opts.Listen
		added := make(chan error, 1)
		go func() { added <- node.AddMember(ctx, 2, address) }() // the snapshot may delay the response
		return func() { <-added }
	},
	"exported and not yet read": func(t *testing.T, s stopScene) func() {
		e := s.export()
		return func() {
			if _, err := e.WriteTo(io.Discard); err == nil {
				t.Error("an export was written after the stop")
			}
			if err := e.Close(); err != nil {
				t.Error(err)
			}
		}
	},
	"exported and being read": func(t *testing.T, s stopScene) func() {
		s.counts.endless = true
		e, done := s.export(), make(chan error, 1)
		go func() {
			_, err := e.WriteTo(io.Discard)
			done <- err
		}()
		eventually(t, "the export is read", func() bool { return s.counts.writing.Load() > 0 })
		return func() {
			if <-done == nil {
				t.Error("the stop did not interrupt the export")
			}
		}
	},
	"exported for a caller that has left": func(t *testing.T, s stopScene) func() {
		s.delaySnapshots()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := s.group().Export(ctx); err == nil {
			t.Error("an export outlasted its context")
		}
		return func() {}
	},
}

// The store closes right after the node, and fails if a snapshot is open.
func TestStopClosesEverySnapshot(t *testing.T) {
	for name, prepare := range stopScenes {
		t.Run(name, func(t *testing.T) {
			watchdog := within(t)
			replay.Test(t, func(t *testing.T) {
				counts := &countingMachine{t: t, taking: func() {}, stopping: make(chan struct{}), watchdog: watchdog}
				one := cluster(t, 1, func(m *member) { counts.Machine, m.opts.Machines[0] = m.machine, counts })[1]
				<-one.reg
				check := prepare(t, stopScene{one, counts})
				eventually(t, "a snapshot is taken", func() bool { return counts.taken.Load() > 0 })
				expired, cancel := context.WithCancel(t.Context()) // so that Stop does not wait for a checkpoint, which the snapshot blocks
				cancel()
				node := one.node
				one.node = nil
				close(counts.stopping)
				if err := node.Stop(expired); err != nil {
					t.Error(err)
				}
				if n := counts.open.Load(); n != 0 {
					t.Errorf("%d snapshots are open after the stop", n)
				}
				check()
			})
		})
	}
}

func TestAnExportFailsOnceTheNodeHasStopped(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		one := cluster(t, 1)[1]
		g, ctx := one.group(), within(t)
		one.stop()
		if _, err := g.Export(ctx); err == nil || ctx.Err() != nil {
			t.Errorf("got %v, want an error before the timeout", err)
		}
	})
}
