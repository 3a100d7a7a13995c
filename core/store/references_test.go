package store

import (
	"context"
	"io"
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/message"
)

// referred walks the state machine, and returns the number of references to each content.
func referred(g *Group) map[ref]uint32 {
	type walker interface {
		Contents(from, to uint64, visit func(message.Loc, uint32))
	}
	all := map[ref]uint32{}
	g.m.(walker).Contents(0, g.applied.index+1, func(loc message.Loc, size uint32) { all[ref{loc, size}]++ })
	return all
}

func (r *references) of(loc message.Loc) uint32 {
	at := slices.IndexFunc(r.runs, func(x run) bool { return x.has(loc) })
	if at < 0 {
		return 0
	}
	for _, t := range r.runs[at].others {
		if r.runs[at].first+message.Loc(t.offset) == loc {
			return t.references
		}
	}
	return r.runs[at].usual
}

// countsAgree compares the counted references with the state machine's, and returns the number of
// evacuated contents.
func (r *rig) countsAgree() (moved int) {
	r.t.Helper()
	r.g.takeReferences()
	for c, want := range referred(r.g) {
		if c.loc.Index() >= r.g.refs.floor {
			continue
		}
		moved++
		if got := r.g.refs.of(c.loc); got != want {
			r.t.Fatalf("the content at entry %d has %d references, but %d are counted", c.loc.Index(), want, got)
		}
	}
	live := 0
	for _, x := range r.g.refs.runs {
		live += int(x.live)
	}
	if live != moved {
		r.t.Fatalf("%d moved contents are counted, there are %d", live, moved)
	}
	return moved
}

// newBacklog returns a rig whose n entries each have a content with a reference in each "queue".
func newBacklog(t *testing.T, n, queues uint16) *rig {
	r := newRig(t, vfs.NewMem(), 1)
	for k := range n {
		var keys []uint16
		for q := range queues {
			keys = append(keys, q*n+k)
		}
		r.apply(put(r.content(8), keys...))
	}
	return r
}

// countRowReads counts the rows that are searched for references from now on.
func (r *rig) countRowReads() *int {
	reads := new(int)
	r.db.kind.rowContents = func(key, value []byte, visit func(message.Loc, uint32)) error {
		*reads++
		return toyContents(key, value, visit)
	}
	return reads
}

func TestEvacuatingABacklogInPiecesReadsEachRowAFewTimes(t *testing.T) {
	const n, queues = 1000, 3
	r := newBacklog(t, n, queues)
	reads := r.countRowReads()
	for to := uint64(20); to <= n; to += 20 {
		r.evacuate(to)
	}
	if *reads > 7*n*queues {
		t.Errorf("50 evacuations have read %d rows of %d", *reads, n*queues)
	}
	tidy(r, "evacuated")
}

func TestASnapshotHoldsAFractionOfItsReferencesInMemory(t *testing.T) {
	const n, queues = 2000, 2
	r := newBacklog(t, n, queues)
	s, err := r.g.Snapshot()
	r.must(err)
	defer func() { r.must(s.Close()) }()
	reads := r.countRowReads()
	_, err = s.WriteTo(io.Discard)
	r.must(err)
	if *reads > 4*n*queues {
		t.Errorf("the snapshot has read %d rows of %d", *reads, n*queues)
	}
	c, err := s.(*snapshot).rows().wholeCensus()
	r.must(err)
	r.must(c.each(func([]counted) error { return nil }))
	if cap(c.page) > n*queues/30 {
		t.Errorf("a page has room for %d of %d references", cap(c.page), n*queues)
	}
}

func TestTheReferencesOfAFanoutTakeNoMemoryOfTheirOwn(t *testing.T) {
	const n, queues = 100, 3
	r := newBacklog(t, n, queues)
	r.evacuate(n + 1)
	for k := range uint16(n * queues) {
		r.apply(del(k))
		r.g.Round()
		listed := 0
		for _, x := range r.g.refs.runs {
			listed += len(x.others) + len(x.dropped)
		}
		if listed > int(smallSizes.run) {
			t.Fatalf("%d contents are listed singly after %d deletions", listed, k+1)
		}
	}
	tidy(r, "drained")
}

func TestAStartFinishesTheDeletionsOfAPurge(t *testing.T) {
	const n = 200
	r := newBacklog(t, n, 1)
	r.evacuate(n + 1)
	r.db.schedule(func(ctx context.Context) error { // keeps the deletions waiting
		<-ctx.Done()
		return nil
	})
	for k := range uint16(n / 2) {
		r.apply(del(2 * k))
	}
	r.checkpoint()
	r.checkpoint()
	r.reopen()
	if got := r.moved(); got != n/2 {
		t.Errorf("%d contents are stored, want %d", got, n/2)
	}
	tidy(r, "restarted")
}

func evacuatedAheadOfTheCheckpoint(t *testing.T) *rig {
	r := newRig(t, vfs.NewMem(), 1)
	r.random(20, 40)
	r.evacuate(10)
	r.checkpoint()
	r.random(30, 40)
	const floor = 45
	for c := range referred(r.g) {
		if c.loc.Index() < floor {
			b, err := r.g.Content(c.loc, c.size)
			r.must(err)
			r.must(pebbleOf(r.db).Set(contentKey(rigGroup, 0, c.loc), b, pebble.NoSync))
		}
	}
	r.must(pebbleOf(r.db).Set(metaKey(rigGroup, metaFloor), encodeIndex(floor), pebble.NoSync))
	r.must(r.db.flush())
	r.random(5, 40)
	return r
}

func TestAnEvacuationThatAReleaseLeftAheadOfItsCheckpointIsCompleted(t *testing.T) {
	r := evacuatedAheadOfTheCheckpoint(t)
	r.reopen()
	r.replay()
	tidy(r, "replayed")
}

func TestASalvageKeepsTheMessagesOfAnEvacuationAheadOfItsCheckpoint(t *testing.T) {
	r := evacuatedAheadOfTheCheckpoint(t)
	r.close()
	s, err := OpenSalvage(r.fs, "store", []uint64{rigGroup})
	r.must(err)
	defer s.Close()
	r.fs = vfs.NewMem()
	to, err := open(r.fs, "store", Options{}, toyKind)
	r.must(err)
	r.must(s.CopyTo(to, nil))
	r.must(to.Close())
	r.open(Options{})
	r.replay()
	tidy(r, "salvaged")
}

func TestAnInstallFreesTheOldStateBeforeItLoadsALargeOne(t *testing.T) {
	source := newSource(t)
	r := newRig(t, vfs.NewMem(), 12)
	r.random(30, 50)
	r.must(r.stage(source.stream()))
	old := weak.Make(r.toy())
	both := false
	r.db.kind.make = func(uint64) machine {
		runtime.GC()
		both = old.Value() != nil
		return newToy()
	}
	r.must(r.g.Install(source.g.Applied()))
	if both {
		t.Error("the old state was in memory while the new one was loaded")
	}
}
