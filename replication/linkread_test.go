package replication_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/simtest"
)

// place is a reader's position in a group's log.
type place struct{ index, term, hash uint64 }

// origin returns the position at which a new group's log begins.
func origin() place {
	return place{1, 1, simtest.Codec().Hash(1, 1, nil)}
}

func (m *member) read(at place, bytesMax int) replication.LinkRead {
	m.t.Helper()
	r, err := m.group().ReadLink(at.index, at.term, at.hash, bytesMax)
	if err != nil {
		m.t.Fatal(err)
	}
	return r
}

// readAll reads the log from a position to its end, and verifies the entries.
func (m *member) readAll(at place) (list []replication.LinkEntry, end place) {
	m.t.Helper()
	for {
		r := m.read(at, 1000)
		if r.Status != replication.ReadEntries {
			m.t.Fatalf("after entry %d: status %d", at.index, r.Status)
		}
		if len(r.Entries) == 0 {
			return list, at
		}
		for _, e := range r.Entries {
			if e.Index != at.index+1 || e.Own != (len(e.Data) == 0) {
				m.t.Fatalf("after entry %d comes %d, raft's own %v with %d bytes", at.index, e.Index, e.Own, len(e.Data))
			}
			at = place{e.Index, e.Term, at.hash + simtest.Codec().Hash(e.Index, e.Term, e.Data)}
			if e.Hash != at.hash {
				m.t.Fatalf("the rolling hash at entry %d is %x, not %x", e.Index, e.Hash, at.hash)
			}
		}
		list = append(list, r.Entries...)
	}
}

func TestALinkReadsEveryEntryWithItsRollingHash(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.start()
		defer m.stop()
		<-m.reg
		m.mustSubmit(0, 3000)
		eventually(t, "applied", func() bool { return m.machine.Count() == 3000 })
		list, end := m.readAll(origin())
		if applied, hash := m.machine.RollingHash(); end.index != applied || end.hash != hash || len(list) < 3 {
			t.Errorf("read to entry %d with hash %x, applied %d with %x", end.index, end.hash, applied, hash)
		}
		half := list[len(list)/2]
		if r := m.read(place{half.Index, half.Term, half.Hash}, 1); len(r.Entries) != 1 || r.Entries[0].Index != half.Index+1 {
			t.Errorf("a read from the middle: %+v", r)
		}
	})
}

func TestAReadAtAnUnknownPositionReportsTheCause(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.start()
		defer m.stop()
		<-m.reg
		m.mustSubmit(0, 10)
		eventually(t, "applied", func() bool { return m.machine.Count() == 10 })
		_, end := m.readAll(origin())
		for _, c := range []struct {
			what string
			at   place
			want replication.ReadStatus
		}{
			{"another term", place{end.index, end.term + 1, end.hash}, replication.ReadMismatch},
			{"another hash", place{end.index, end.term, end.hash + 1}, replication.ReadMismatch},
			{"beyond what is applied", place{end.index + 1, end.term, end.hash}, replication.ReadAhead},
			{"before the log's beginning", place{}, replication.ReadPurged},
		} {
			if r := m.read(c.at, 1000); r.Status != c.want || len(r.Entries) > 0 {
				t.Errorf("%s: status %d with %d entries, want %d", c.what, r.Status, len(r.Entries), c.want)
			}
		}
		if r := m.read(place{end.index, end.term, end.hash + 1}, 1000); r.Term != end.term || r.Hash != end.hash {
			t.Errorf("a mismatch names term %d and hash %x, want %d and %x", r.Term, r.Hash, end.term, end.hash)
		}
	})
}

func TestTheRollingHashIsKnownAfterARestart(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.start()
		<-m.reg
		m.mustSubmit(0, 2000)
		eventually(t, "applied", func() bool { return m.machine.Count() == 2000 })
		before, _ := m.readAll(origin())
		m.node.Hold("standby", 0, 0, origin().index) // otherwise the old segment may be dropped after the restart
		m.stop()                                     // makes a checkpoint: nothing is replayed
		m.start()
		defer m.stop()
		<-m.reg
		if after, _ := m.readAll(origin()); len(after) <= len(before) || after[len(before)-1].Hash != before[len(before)-1].Hash {
			t.Errorf("%d entries before, %d after the restart, or another hash", len(before), len(after))
		}
	})
}

// standby starts a single-node standby, and attaches it.
func standby(t *testing.T) *member {
	m := options(t, 1)
	m.opts.Standby = true
	m.start()
	eventually(t, "attached", func() bool {
		_ = m.group().ControlLocal(simtest.Attach(origin().index))
		is, _, _ := m.machine.Standing()
		return is
	})
	return m
}

// follow replays all of the primary's entries on this standby.
func (m *member) follow(source *member) {
	m.t.Helper()
	list, end := source.readAll(origin())
	eventually(m.t, "the standby has caught up", func() bool {
		changed := m.group().Changed()
		_, at, _ := m.machine.Standing()
		if at == end.index {
			return true
		}
		var envelopes [][]byte
		for _, e := range list[at-origin().index:] {
			envelopes = append(envelopes, simtest.Replay(e.Index, e.Data))
		}
		if err := m.group().Replay(at+1, envelopes); err != nil {
			return false
		}
		select {
		case <-changed:
		case <-time.After(time.Second):
		}
		return false
	})
}

func TestAStandbyFollowsAndServesOnceItIsPromoted(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		source := options(t, 1)
		source.start()
		defer source.stop()
		<-source.reg
		source.mustSubmit(0, 500)
		eventually(t, "applied", func() bool { return source.machine.Count() == 500 })

		m := standby(t)
		m.follow(source)
		if got := m.machine.Values(); !slices.Equal(got, numbers(0, 500)) || m.machine.Own() > 0 || m.machine.Ticks() > 0 {
			t.Fatalf("%d values, %d entries and %d ticks of its own", len(got), m.machine.Own(), m.machine.Ticks())
		}
		if s := m.group().Status(); !s.Standby || s.Position == 0 {
			t.Errorf("status %+v", s)
		}
		m.stop() // the standby role must survive a restart
		m.start()
		defer m.stop()
		source.mustSubmit(500, 600)
		eventually(t, "applied", func() bool { return source.machine.Count() == 600 })
		m.follow(source)
		eventually(t, "promoted", func() bool {
			_ = m.group().ControlLocal(simtest.Promote())
			_, _, since := m.machine.Standing()
			return since > 0
		})
		<-m.reg
		m.mustSubmit(600, 700)
		eventually(t, "applied", func() bool { return m.machine.Count() == 700 })
		if got := m.machine.Values(); !slices.Equal(got, numbers(0, 700)) {
			t.Errorf("%d values, or others than the source's and its own", len(got))
		}
		_, _, since := m.machine.Standing()
		if r := m.read(origin(), 1000); r.Status != replication.ReadPurged || r.First != since {
			t.Errorf("what a promoted cluster replayed is handed out as its own log: %+v", r)
		}
	})
}

func TestAnExportHasTheStateAtItsIndex(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.start()
		defer m.stop()
		<-m.reg
		m.mustSubmit(0, 100)
		eventually(t, "applied", func() bool { return m.machine.Count() == 100 })
		e, err := m.group().Export(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close()
		m.mustSubmit(100, 200)
		eventually(t, "applied", func() bool { return m.machine.Count() == 200 })
		if r := m.read(place{e.Index(), e.Term(), e.Hash}, 1000); r.Status != replication.ReadEntries || len(r.Entries) == 0 {
			t.Errorf("the log does not continue from the export at entry %d: %+v", e.Index(), r)
		}
	})
}

// Entries that a standby has not read stay in the log until its retention ends, even if nothing
// else needs them.
func TestTheLogIsKeptForAStandby(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.opts.SegmentBytes = 64 << 10
		m.opts.CheckpointBytes = 16 << 10
		m.opts.LogBytesMax = 64 << 10
		m.start()
		defer m.stop()
		<-m.reg
		m.node.Hold("standby", 0, 0, origin().index)
		for range 40 {
			if err := m.group().Submit(simtest.Bytes(10<<10), 1); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.group().Submit(simtest.Settle(), 1); err != nil {
			t.Fatal(err)
		}
		eventually(t, "applied", func() bool { return m.machine.Count() == 40 })
		eventually(t, "the log is longer because of the hold", func() bool {
			h := m.node.Holds()
			return len(h) == 1 && h[0].State == replication.HoldExtended && h[0].Holding && h[0].Held > 300<<10
		})
		list, _ := m.readAll(origin())
		size := 0
		for _, e := range list {
			size += len(e.Data)
		}
		if size < 400<<10 {
			t.Errorf("%d bytes of entries are left", size)
		}
		m.node.Hold("standby", 0, 0, m.group().Status().Applied)
		eventually(t, "the log is truncated", func() bool { return m.group().Status().FirstIndex > 2 })
		m.node.Hold("standby", 0, 0, origin().index)
		if h := m.node.Holds(); len(h) != 1 || h[0].State != replication.HoldLost || h[0].Holding {
			t.Errorf("the standby's next entry is gone: %+v", h)
		}
		if r := m.read(origin(), 1000); r.Status != replication.ReadPurged || r.First != m.group().Status().FirstIndex {
			t.Errorf("a read of what is gone: %+v", r)
		}
	})
}

// Message bodies that were live when an image was begun stay in the log until a newer image
// replaces it.
func TestTheLogIsKeptForAnImage(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.opts.SegmentBytes, m.opts.CheckpointBytes = 64<<10, 16<<10
		m.opts.ImageInterval = time.Millisecond
		m.opts.ImageDir = filepath.Join(t.TempDir(), "images")
		m.opts.Image = func(dir string) error { return os.MkdirAll(dir, 0o755) }
		var rounds atomic.Int64
		m.opts.Fenced = func() bool {
			rounds.Add(1)
			return false
		}
		m.start()
		defer m.stop()
		<-m.reg
		reach := func() { m.node.Hold("standby", 0, 0, m.group().Status().LastIndex) }
		submit := func(commands ...[]byte) {
			t.Helper()
			for _, c := range commands {
				if err := m.group().Submit(c, 1); err != nil {
					t.Fatal(err)
				}
			}
		}
		fill := slices.Repeat([][]byte{simtest.Bytes(10 << 10)}, 20)
		first := m.group().Status().LastIndex + 1 // the first entry with a message body
		submit(fill...)
		eventually(t, "applied", func() bool { return m.machine.Count() == 20 })
		eventually(t, "there is an image", func() bool {
			reach()
			list, err := filepath.Glob(filepath.Join(m.opts.ImageDir, "*.json"))
			return err == nil && len(list) > 0
		})
		submit(append(fill, simtest.Settle())...) // the standby does not reach these entries
		eventually(t, "settled", func() bool { return m.machine.Count() == 40 && m.live(1<<40) == 0 })
		for seen := rounds.Load(); rounds.Load() < seen+10; {
			time.Sleep(time.Millisecond)
		}
		if now := m.group().Status().FirstIndex; now > first {
			t.Errorf("the log begins at entry %d, and there is an image whose state needs what was before", now)
		}
		eventually(t, "the log is truncated", func() bool {
			reach()
			submit(simtest.Value(7))
			return m.group().Status().FirstIndex > first
		})
	})
}

// The first image must not trigger a checkpoint. That would leave no state at or before the
// standby's position, and a primary that failed before the standby caught up could not be rewound.
func TestTheFirstImageIsOfAStateThatTheNewStandbyHas(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.opts.ImageDir = filepath.Join(t.TempDir(), "images")
		states := make(chan uint64, 1)
		m.opts.Image = func(dir string) error {
			index, _ := m.machine.Durable()
			states <- index
			return os.MkdirAll(dir, 0o755)
		}
		begin := make(chan struct{})
		m.opts.Fenced = func() bool {
			<-begin
			return false
		} // blocks the keeper, so that no image is made until begin is closed
		m.start()
		defer m.stop()
		<-m.reg
		submit := func(count uint64) {
			t.Helper()
			if err := m.group().Submit(simtest.Value(7), 1); err != nil {
				t.Fatal(err)
			}
			eventually(t, "applied", func() bool { return m.machine.Count() == count })
		}
		submit(1)
		place := m.group().Status().Applied
		m.node.Hold("standby", 0, 0, place)
		submit(2) // move the state past the standby's position
		close(begin)
		select {
		case state := <-states:
			if state == 0 || state > place {
				t.Errorf("the first image is of entry %d, and the standby is at entry %d", state, place)
			}
		case <-time.After(timeout):
			t.Fatal("there is no image")
		}
	})
}

func TestEveryNodeLearnsAStandbysPosition(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		type word struct {
			name         string
			group, index uint64
		}
		heard := make([]chan word, 3)
		ms := cluster(t, 3, func(m *member) {
			to := make(chan word, 8)
			heard[m.opts.NodeID-1] = to
			m.opts.Observer.Covered = func(name string, group, index uint64) {
				select {
				case to <- word{name, group, index}:
				default:
				}
			}
		})
		for _, m := range ms {
			<-m.reg // a registered node is connected to the leader
		}
		want := word{"standby", 0, 77}
		eventually(t, "every node hears", func() bool {
			ms[1].node.Covered(want.name, want.group, want.index) // a message to a peer that is not yet connected is dropped
			return !slices.ContainsFunc(heard, func(to chan word) bool { return len(to) == 0 })
		})
		for i, to := range heard {
			if got := <-to; got != want {
				t.Errorf("node %d heard %+v, want %+v", i+1, got, want)
			}
		}
		ms[1].node.Hold("another", 7, 0, 5) // log retention set on one node must spread to all
		for _, m := range ms {
			eventually(t, "every node holds", func() bool {
				return slices.ContainsFunc(m.node.Holds(), func(h replication.Hold) bool {
					return h.Name == "another" && h.Level == 7 && h.Positions[0] == 5
				})
			})
		}
	})
}

// A follower of the standby forwards the primary's entries, and its leader proposes them.
func TestAnyNodeOfAStandbyCanForwardEntries(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		source := options(t, 1)
		source.start()
		defer source.stop()
		<-source.reg
		source.mustSubmit(0, 200)
		eventually(t, "applied", func() bool { return source.machine.Count() == 200 })
		ms := cluster(t, 3, func(m *member) { m.opts.Standby = true })
		for _, m := range ms {
			eventually(t, "attached", func() bool {
				_ = m.group().ControlLocal(simtest.Attach(origin().index))
				is, _, _ := m.machine.Standing()
				return is
			})
		}
		leader := leaderOf(ms)
		follower := ms[leader%3+1]
		follower.follow(source)
		for _, m := range ms {
			eventually(t, "all have it", func() bool { return m.machine.Count() == 200 })
			if m.machine.Own() > 0 || len(m.reg) > 0 {
				t.Errorf("node %d: the standby made %d entries of its own; registered %v", m.opts.NodeID, m.machine.Own(), len(m.reg) > 0)
			}
		}
	})
}

// The restored primary's log grows back to the same index and term with different entries, so only
// the rolling hash reveals the difference.
func TestAPrimaryRestoredFromABackupIsDetected(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		m := options(t, 1)
		m.start()
		<-m.reg
		m.mustSubmit(0, 100)
		eventually(t, "applied", func() bool { return m.machine.Count() == 100 })
		m.node.Hold("standby", 0, 0, origin().index)
		m.stop()
		backup := options(t, 1)
		if err := os.CopyFS(backup.opts.Dir, os.DirFS(m.opts.Dir)); err != nil {
			t.Fatal(err)
		}
		restore(t, m.machine, backup.machine)

		lives := func(m *member, from uint64) place {
			m.start()
			<-m.reg
			m.mustSubmit(from, from+1)
			eventually(t, "applied", func() bool { return m.machine.Count() == 101 })
			_, end := m.readAll(origin())
			return end
		}
		standby := lives(m, 1000)
		m.stop()
		defer backup.stop()
		if end := lives(backup, 2000); end.index < standby.index || end.term != standby.term {
			t.Fatalf("the restored log ends at %+v, the standby is at %+v: this tests nothing", end, standby)
		}
		if r := backup.read(standby, 1000); r.Status != replication.ReadMismatch || r.Term != standby.term || r.Hash == standby.hash {
			t.Errorf("a restored source answers %+v to the place %+v", r, standby)
		}
	})
}

// restore copies the state of one state machine to another through a snapshot.
func restore(t *testing.T, from, to *simtest.Machine) {
	t.Helper()
	s, err := from.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if _, err := s.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	index, term, _, err := to.Stage(context.Background(), &b)
	if err == nil {
		err = to.Install(index, term)
	}
	if err != nil {
		t.Fatal(err)
	}
}
