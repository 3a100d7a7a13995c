package log

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/replication/durable"
)

const (
	awayEntries    = 12
	awayEntryBytes = 18_000 // three to a segment
)

func awayTerm(index uint64) uint64 { return 1 + index/5 }

// fileFaults change the bytes of a file. Without any, it is missing.
var fileFaults = map[string]func(b []byte) []byte{
	"missing":       func([]byte) []byte { return nil },
	"ruined header": func(b []byte) []byte { return append(make([]byte, 40), b[40:]...) },
	"half copied":   func(b []byte) []byte { return b[:headerBlock+200] },
}

// awayRig is a closed, encrypted log of four segments, whose files can be changed and put back.
type awayRig struct {
	*testing.T
	raw     vfs.FS
	o       Options
	applied uint64
	away    map[uint64][]byte
}

func newAwayRig(t *testing.T) *awayRig {
	r := &awayRig{T: t, raw: vfs.NewMem(), away: map[uint64][]byte{}}
	r.o = tolerant(t, atrest.New(r.raw, atrest.NewKey()), new(Loss))
	r.o.SegmentBytes = truncationRoom + headerBlock // as on a node, the first append after a start begins a segment
	r.o.Tolerance.Groups = []uint64{1}
	r.o.Tolerance.Applied = func(uint64) (index, term uint64) { return r.applied, awayTerm(r.applied) }
	r.run(func(l *Log) { r.add(l, awayEntries, awayTerm) })
	r.applied = awayEntries
	return r
}

func (r *awayRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *awayRig) run(use func(*Log)) {
	l := mustOpen(r, r.o)
	defer mustClose(r, l)
	if l.loss.End {
		r.o.Tolerance.Lost = []uint64{1}
	}
	use(l)
}

func (r *awayRig) add(l *Log, count uint64, term func(uint64) uint64) {
	last, _ := l.Group(1).LastIndex()
	for i := last + 1; i <= last+count; i++ {
		appendSync(r, l.Group(1), Write{HardState: makeHardState(term(i), 1, i-1), Entries: testEntries(1, i, i, term(i), awayEntryBytes)})
	}
}

func (r *awayRig) content(id uint64, suffix string) []byte {
	b, _ := durable.Read(r.raw, "/log/"+segmentName(id)+suffix, 1<<20)
	return b
}

func (r *awayRig) strike(fault string, ids ...uint64) {
	for _, id := range ids {
		r.away[id] = r.content(id, "")
		r.must(r.raw.Remove("/log/" + segmentName(id)))
		if b := fileFaults[fault](r.away[id]); b != nil {
			r.must(durable.Replace(r.raw, "/log/"+segmentName(id), b))
		}
	}
}

func (r *awayRig) putBack(id uint64) {
	r.must(durable.Replace(r.raw, "/log/"+segmentName(id), r.away[id]))
}

func (r *awayRig) consume(l *Log) {
	last, _ := l.Group(1).LastIndex()
	term, _ := l.Group(1).Term(last)
	l.Group(1).TruncateTo(last, term)
	for _, s := range l.Segments() {
		if s.Sealed {
			r.must(l.Drop(s.ID))
		}
	}
}

func TestALogFileThatReturnsIsAdopted(t *testing.T) {
	for fault := range fileFaults {
		for _, ids := range [][]uint64{{1}, {2}, {4}, {2, 3}, {3, 4}, {4, 3}, {1, 2, 3, 4}} {
			for _, traffic := range [][]uint64{{0}, {0, 0, 0}, {4, 0, 1}} { // the entries after each start
				t.Run(fmt.Sprint(fault, ids, traffic), func(t *testing.T) {
					r := newAwayRig(t)
					r.strike(fault, ids...)
					for _, count := range traffic {
						r.run(func(l *Log) { r.add(l, count, awayTerm) })
						r.applied += count
					}
					for _, id := range ids {
						if !bytes.Equal(r.content(id, ""), fileFaults[fault](r.away[id])) {
							t.Fatalf("segment %d was changed or removed", id)
						}
						r.putBack(id)
						r.run(func(*Log) {})
					}
					r.run(func(l *Log) { wantLog(t, l.Group(1), 1, r.applied, awayTerm, awayEntryBytes) })
				})
			}
		}
	}
}

func TestARefusedStartForgetsNoFile(t *testing.T) {
	for _, id := range []uint64{1, 2, 4} {
		r := newAwayRig(t)
		r.o.Tolerance = nil
		r.strike("missing", id)
		for range 2 {
			if _, err := Open(r.o); !isDamage(err) {
				t.Fatalf("without segment %d: %v", id, err)
			}
		}
		r.putBack(id)
		r.run(func(l *Log) { wantLog(t, l.Group(1), 1, awayEntries, awayTerm, awayEntryBytes) })
	}
}

func TestTheReturnedEndContinuesALogThatHasNotMovedOn(t *testing.T) {
	for fault := range fileFaults {
		t.Run(fault, func(t *testing.T) {
			r := newAwayRig(t)
			r.applied = 2
			r.strike(fault, 3, 4)
			r.run(func(*Log) {})
			r.run(func(*Log) {})
			r.putBack(4)
			r.run(func(*Log) {})
			r.putBack(3)
			for more := range uint64(3) {
				r.run(func(l *Log) {
					wantLog(t, l.Group(1), 1, awayEntries+more, awayTerm, awayEntryBytes)
					if hard, _, _ := l.Group(1).InitialState(); hard.GetTerm() != awayTerm(awayEntries) {
						t.Errorf("the term is %d", hard.GetTerm())
					}
					r.add(l, 1, awayTerm)
				})
			}
		})
	}
}

func TestTheReturnedEndReplacesNoLaterEntryAndIsKept(t *testing.T) {
	r := newAwayRig(t)
	r.applied = 10
	term := func(i uint64) uint64 {
		if i > r.applied {
			return 9
		}
		return awayTerm(i)
	}
	r.strike("missing", 4)
	r.run(func(l *Log) { r.add(l, 1, term) })
	r.o.Tolerance.Lost = nil
	r.putBack(4)
	r.run(func(l *Log) {
		wantLog(t, l.Group(1), 1, 11, term, awayEntryBytes)
		if err := l.Drop(4); !errors.Is(err, ErrNeeded) {
			t.Errorf("dropping the adopted segment: %v", err)
		}
		r.consume(l)
	})
	if !bytes.Equal(r.content(4, ".kept-1"), r.away[4]) {
		t.Error("the file with the replaced entries is not kept")
	}
}

func TestAnAdoptedSegmentCountsEveryEntryThatItsDropTruncates(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.NewMem()))
	defer mustClose(t, l)
	g, returned := l.Group(1), &segment{id: 4, ranges: map[uint64]GroupRange{}}
	in := func(segment uint32) slot { return slot{term: 1, segment: segment, offset: headerBlock} }
	g.index.slots = []slot{in(3), in(5), missingSlot(1, &segment{id: 5}), in(6)} // recovery has copied entry 2
	g.adopt(returned, &index{base: 3, slots: []slot{in(4)}})
	if got := returned.ranges[1]; got.First != 2 || got.Last != 3 {
		t.Errorf("the segment counts %+v", got)
	}
}

func TestADamagedFileGoesWithItsEntries(t *testing.T) {
	for fault := range fileFaults {
		r := newAwayRig(t)
		r.strike(fault, 2)
		r.run(func(l *Log) {
			r.consume(l)
			if r.content(2, "") != nil || r.content(2, ".kept-1") != nil || len(l.absent) > 0 {
				t.Errorf("%s: the file remains, or is among %v", fault, l.absent)
			}
		})
	}
}

func TestANewSegmentOverwritesNoFile(t *testing.T) {
	r := newAwayRig(t)
	r.run(func(l *Log) {
		r.away[6] = []byte("returned")
		r.putBack(6)
		r.add(l, 4, awayTerm)
	})
	if !bytes.Equal(r.content(6, ".kept-1"), r.away[6]) {
		t.Error("the file is not kept")
	}
}
