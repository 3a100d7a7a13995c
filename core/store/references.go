package store

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/understudy-mq/understudy/core/message"
)

// runBytes is the size of the contents after which a run ends.
const runBytes = 1 << 20

// references counts the references to contents that were moved out of the log, so that a content is
// deleted with its last reference.
type references struct {
	floor   uint64 // only contents of entries below this index are counted
	runs    []run  // in log order
	recent  int    // the position of the run that was found last
	waiting bool   // some runs have unreferenced contents that are not yet deleted
	garbage int64  // bytes of deleted runs after the last one, which no compaction has removed yet
}

// run counts the references to consecutive contents. Most have the same number of references as
// their neighbours, and only the others take memory. Offsets are relative to first.
type run struct {
	first, last message.Loc
	live        int32    // contents that have a reference
	usual       uint32   // the references to each live content that is not among others
	others      []tally  // ordered by offset
	dropped     []uint32 // the offsets of unreferenced contents; nil once the whole run can be deleted

	stored  int32 // contents, with the deleted ones that no compaction has removed yet
	bytes   int64 // their size
	garbage int64 // bytes of deleted runs directly before this one, which no compaction has removed yet
}

// tally is the number of references to one content of a run.
type tally struct{ offset, references uint32 }

// appendRuns divides a census's page into runs of at most limit contents.
func appendRuns(runs []run, page []counted, limit int32) []run {
	for len(page) > 0 {
		r := run{first: page[0].loc}
		for _, c := range page {
			if r.stored == limit || r.bytes >= runBytes || c.loc-r.first > math.MaxUint32 {
				break
			}
			r.last = c.loc
			r.stored++
			r.bytes += int64(c.size)
		}
		r.count(page[:r.stored])
		runs = append(runs, r)
		page = page[r.stored:]
	}
	return runs
}

// count records the references to the contents of a new run.
func (r *run) count(contents []counted) {
	r.usual = majority(contents, func(c counted) uint32 { return c.references })
	for _, c := range contents {
		offset := uint32(c.loc - r.first)
		if c.references == 0 {
			r.dropped = append(r.dropped, offset)
			continue
		}
		r.live++
		if c.references != r.usual {
			r.others = append(r.others, tally{offset, c.references})
		}
	}
}

// majority returns the value that more than half of a list has, or else any of its values.
func majority[T any](list []T, value func(T) uint32) (leader uint32) {
	lead := 0
	for _, x := range list {
		if lead == 0 {
			leader = value(x)
		}
		if value(x) == leader {
			lead++
		} else {
			lead--
		}
	}
	return leader
}

// change adds n to the references of a live content, and reports whether none is left.
func (r *run) change(loc message.Loc, n int) (unreferenced bool) {
	now := tally{uint32(loc - r.first), r.usual}
	at, listed := slices.BinarySearchFunc(r.others, now.offset, func(t tally, offset uint32) int { return cmp.Compare(t.offset, offset) })
	if listed {
		now = r.others[at]
		r.others = slices.Delete(r.others, at, at+1)
	}
	now.references += uint32(n)
	if now.references == 0 {
		r.live--
		r.dropped = append(r.dropped, now.offset)
	} else if now.references != r.usual {
		r.others = slices.Insert(r.others, at, now)
	}
	r.shrink()
	return now.references == 0
}

// shrink frees the lists that a run no longer needs.
func (r *run) shrink() {
	if len(r.others) == int(r.live) {
		r.usual = majority(r.others, func(t tally) uint32 { return t.references })
		r.others = slices.DeleteFunc(r.others, func(t tally) bool { return t.references == r.usual })
	}
	if len(r.others) == 0 {
		r.others = nil
	}
	if r.live == 0 {
		r.dropped = nil
	}
}

func (r *run) has(loc message.Loc) bool { return r.first <= loc && loc <= r.last }

// extend adds the runs of the entries from the floor up to index `to`.
func (r *references) extend(runs []run, to uint64) {
	if len(runs) > 0 {
		runs[0].garbage = r.garbage
		r.garbage = 0
	}
	r.runs = append(r.runs, runs...)
	r.floor = to
	r.waiting = true
}

// change adds n to the references of a content that has at least one.
func (r *references) change(loc message.Loc, n int) {
	if r.recent >= len(r.runs) || !r.runs[r.recent].has(loc) {
		r.recent = sort.Search(len(r.runs), func(i int) bool { return r.runs[i].last >= loc })
	}
	if r.recent < len(r.runs) && r.runs[r.recent].has(loc) && r.runs[r.recent].change(loc, n) {
		r.waiting = true
	}
}
