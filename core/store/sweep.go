package store

import (
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// sweep is a background deletion of unreferenced contents. A start repeats an unfinished one.
type sweep struct {
	from uint64        // the first entry that may have such contents
	done chan struct{} // closed when the deletions are committed
}

// collectSwept adds to a checkpoint's batch the index below which no deletion is outstanding.
func collectSwept(g *Group, b *pebble.Batch) {
	g.sweeps = slices.DeleteFunc(g.sweeps, func(s sweep) bool { return isClosed(s.done) })
	swept := g.refs.floor
	for _, s := range g.sweeps {
		swept = min(swept, s.from)
	}
	if swept != g.swept {
		b.Set(metaKey(g.id, metaSwept), encodeIndex(swept), nil)
		g.swept = swept
	}
}

// countLoaded is countStored for a state machine that was just loaded.
func (g *Group) countLoaded(to uint64) error {
	if to == 0 {
		return nil
	}
	b := pebbleOf(g.db).NewBatch()
	defer b.Close()
	g.machineMu.Lock()
	g.m.Exact()
	collectRows(g, b, g.m.Changed())
	g.machineMu.Unlock()
	if err := g.db.apply(b); err != nil {
		return err
	}
	return g.countStored(to, g.kept.owed.contents())
}

// countStored counts the references to the contents that Pebble already has, up to entry `to`. It
// deletes any others in the background, except for the extra ones. The rows must be current and exact.
func (g *Group) countStored(to uint64, extra []ref) error {
	rows := storedRows{from: pebbleOf(g.db), g: g, generation: g.where.Load().generation}
	zones, err := rows.zones(g.zones)
	if err != nil {
		return err
	}
	g.zones = newZoneMap(zones)
	var runs []run
	err = rows.census(zones, firstLoc(g.refs.floor), firstLoc(to), extra).each(func(page []counted) error {
		runs = appendRuns(runs, page, g.db.kind.sizes.run)
		return nil
	})
	if err != nil {
		return err
	}
	g.raiseFloor(runs, to)
	if g.swept < to {
		rows.from = pebbleOf(g.db).NewSnapshot()
		g.startSweep(rows.census(zones, firstLoc(g.swept), firstLoc(to), extra))
	}
	return nil
}

// startSweep deletes the contents in the range of a census that it does not list, and closes its rows.
func (g *Group) startSweep(live *census) {
	s := sweep{live.from.Index(), make(chan struct{})}
	g.sweeps = append(g.sweeps, s)
	g.db.schedule(func(ctx context.Context) error {
		live.rows.abort = ctx.Done()
		ranges, err := g.deleteUnlisted(live)
		if err := errors.Join(err, live.rows.from.Close()); err != nil {
			return err
		}
		close(s.done)
		return g.compactAll(ctx, live.rows.generation, ranges)
	})
}

// deleteUnlisted does the work of a sweep, and returns the ranges to compact.
func (g *Group) deleteUnlisted(c *census) ([]locRange, error) {
	w := bulk{db: g.db, b: pebbleOf(g.db).NewBatch()}
	defer w.close()
	var page []counted
	compact := compactions{limit: g.db.compactionBytes()}
	var live, garbage int64
	part := locRange{c.from, c.to}
	err := c.rows.scan(contentKeys(g.id, c.rows.generation, part), func(key, value []byte) (err error) {
		loc := contentLoc(key)
		if live+garbage >= runBytes {
			if worthCompacting(live, garbage) {
				compact.add(locRange{part.from, loc}, live)
			}
			part.from = loc
			live = 0
			garbage = 0
		}
		for loc >= c.from {
			if page, err = c.next(); err != nil {
				return err
			}
		}
		for len(page) > 0 && page[0].loc < loc {
			page = page[1:]
		}
		if len(page) > 0 && page[0].loc == loc {
			live += int64(len(value))
			return nil
		}
		garbage += int64(len(value))
		w.b.Delete(key, nil)
		return w.commitIfFull()
	})
	if err != nil {
		return nil, err
	}
	if worthCompacting(live, garbage) {
		compact.add(part, live)
	}
	return compact.ranges, w.commit()
}

// sweepOrphans deletes, at startup, the copies of an evacuation that a crash interrupted, and any
// incomplete or outdated staged snapshot.
func (g *Group) sweepOrphans(state stateMeta, floor uint64) error {
	b := pebbleOf(g.db).NewBatch()
	defer b.Close()
	b.DeleteRange(contentKey(g.id, state.generation, firstLoc(floor)), contentEnd(g.id, state.generation), nil)
	staged, ok, err := readState(pebbleOf(g.db), g.id, metaStaged)
	if err != nil {
		return err
	}
	if !ok || staged.index <= state.index {
		b.Delete(metaKey(g.id, metaStaged), nil)
		b.DeleteRange(dataKey(g.id, state.generation+1), dataEnd(g.id), nil)
	}
	return g.db.apply(b)
}
