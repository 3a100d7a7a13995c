package store

import (
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/core/message"
)

// locRange has the contents with from <= loc < to.
type locRange struct{ from, to message.Loc }

// singles are contents of one run that are deleted one by one.
type singles struct {
	first   message.Loc
	offsets []uint32
}

// takeDeletions returns and forgets the unreferenced contents, except for the pinned ones, which are
// in log order. Adjacent runs without a reference become one range.
func (r *references) takeDeletions(pinned []message.Loc) (ranges []locRange, some []singles) {
	r.waiting = false
	kept := r.runs[:0]
	var gapStart message.Loc
	var gapRuns int
	var gapBytes int64
	endGap := func(to message.Loc, garbage *int64) {
		if gapRuns > 0 {
			ranges = append(ranges, locRange{gapStart, to})
		}
		*garbage += gapBytes
		gapRuns = 0
		gapBytes = 0
	}
	for _, x := range r.runs {
		at, _ := slices.BinarySearch(pinned, x.first)
		isPinned := at < len(pinned) && x.has(pinned[at])
		r.waiting = r.waiting || isPinned
		if x.live == 0 && !isPinned {
			gapRuns++
			gapBytes += x.garbage + x.bytes
			continue
		}
		endGap(x.first, &x.garbage)
		gapStart = x.last + 1
		if len(x.dropped) > 0 && !isPinned {
			some = append(some, singles{x.first, x.dropped})
			x.dropped = nil
		}
		kept = append(kept, x)
	}
	endGap(firstLoc(r.floor), &r.garbage)
	clear(r.runs[len(kept):])
	r.runs = kept
	return ranges, some
}

// postpones reports whether takeDeletions has left an unreferenced content.
func (r *references) postpones() bool {
	return r.waiting && slices.ContainsFunc(r.runs, func(x run) bool { return x.live == 0 || len(x.dropped) > 0 })
}

// Live contents are rewritten only to free at least 1/garbageShare of their size.
const garbageShare = 8

// compactionBytes returns the garbage that justifies compactions: 8 MiB, or less on a small disk. It
// also limits the live contents that each one is asked to rewrite, so that a nearly full disk has
// room for the result.
func (d *DB) compactionBytes() int64 { return d.unitBytes / 8 }

// compactions gathers the ranges whose garbage is worth a compaction.
type compactions struct {
	ranges []locRange
	live   int64 // bytes in the last range
	limit  int64 // see compactionBytes
}

func worthCompacting(live, garbage int64) bool { return garbage > live/garbageShare }

// add adds a range that follows the others, and has live bytes of contents.
func (c *compactions) add(r locRange, live int64) {
	if n := len(c.ranges); n > 0 && c.ranges[n-1].to == r.from && c.live < c.limit {
		c.ranges[n-1].to = r.to
		c.live += live
		return
	}
	c.ranges = append(c.ranges, r)
	c.live = live
}

// sizes estimates the bytes of a run's live contents, and of the deleted ones in and before it.
func (r *run) sizes() (live, garbage int64) {
	if r.live == 0 || len(r.dropped) > 0 { // a pin has postponed the deletions
		return r.bytes, 0
	}
	live = r.bytes * int64(r.live) / int64(r.stored)
	return live, r.garbage + r.bytes - live
}

// needsCompaction reports whether there is much garbage, or nothing else.
func (r *references) needsCompaction(limit int64) bool {
	var allLive int64
	gain := r.garbage
	for i := range r.runs {
		live, garbage := r.runs[i].sizes()
		allLive += live
		if worthCompacting(live, garbage) {
			gain += garbage
		}
	}
	return len(r.runs) == 0 || gain >= min(limit, max(allLive, runBytes/4))
}

// takeCompactions returns the ranges to compact, and forgets their garbage.
func (r *references) takeCompactions(limit int64) []locRange {
	if !r.needsCompaction(limit) {
		return nil
	}
	c := compactions{limit: limit}
	var from message.Loc
	for i := range r.runs {
		x := &r.runs[i]
		if live, garbage := x.sizes(); worthCompacting(live, garbage) {
			c.add(locRange{from, x.last + 1}, live)
			x.stored = x.live
			x.bytes = live
			x.garbage = 0
		}
		from = x.last + 1
	}
	if r.garbage > 0 {
		c.add(locRange{from, firstLoc(r.floor)}, 0)
		r.garbage = 0
	}
	return c.ranges
}

// collectDeletions adds to the batch the deletion of contents that lost their last reference. It
// returns the work that must follow the batch's commit, or nil.
func collectDeletions(g *Group, b *pebble.Batch, generation uint64) cleanup {
	if !g.refs.waiting {
		return nil
	}
	ranges, some := g.refs.takeDeletions(g.pinned())
	for _, r := range ranges {
		keys := contentKeys(g.id, generation, r)
		b.DeleteRange(keys.start, keys.end, nil)
	}
	for n := 0; len(some) > 0 && n < g.db.kind.sizes.deletions; some = some[1:] {
		deleteSingles(b, contentKey(g.id, generation, 0), some[0])
		n += len(some[0].offsets)
	}
	compact := g.refs.takeCompactions(g.db.compactionBytes())
	done := make(chan struct{})
	if len(some) > 0 {
		g.sweeps = append(g.sweeps, sweep{some[0].first.Index(), done})
	} else if len(compact) == 0 {
		return nil
	}
	return func(ctx context.Context) error {
		if err := g.deleteAll(ctx, generation, some); err != nil {
			return err
		}
		close(done)
		return g.compactAll(ctx, generation, compact)
	}
}

// deleteSingles adds deletions to a batch. It overwrites the Loc of key, which is any content's key.
func deleteSingles(b *pebble.Batch, key []byte, s singles) {
	for _, offset := range s.offsets {
		b.Delete(withLoc(key, s.first+message.Loc(offset)), nil)
	}
}

func (g *Group) deleteAll(ctx context.Context, generation uint64, some []singles) error {
	w := bulk{db: g.db, b: pebbleOf(g.db).NewBatch()}
	defer w.close()
	for _, s := range some {
		if err := ctx.Err(); err != nil {
			return err
		}
		deleteSingles(w.b, contentKey(g.id, generation, 0), s)
		if err := w.commitIfFull(); err != nil {
			return err
		}
	}
	return w.commit()
}

func (g *Group) compactAll(ctx context.Context, generation uint64, ranges []locRange) error {
	for _, r := range ranges {
		if err := g.db.compact(ctx, contentKeys(g.id, generation, r)); err != nil {
			return err
		}
	}
	return nil
}
