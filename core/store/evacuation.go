package store

import (
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/core/message"
)

// evacuation is a move of contents out of the log.
type evacuation struct {
	to       uint64
	extra    []ref         // contents to copy even if they have no reference
	abort    chan struct{} // closed to cancel the evacuation
	finished chan struct{} // closed when err, zones and runs are known
	err      error
	zones    []zone
	runs     []run // the references at the evacuation's checkpoint

	begun, ended []message.Loc // references since that checkpoint; they belong to the apply goroutine
}

var (
	errEvacuating = errors.New("messages are already being moved out of the log")
	errAbandoned  = errors.New("stopped moving messages out of the log: a snapshot is being installed, or the store is closed")
	errPartial    = errors.New("an entry was applied only in part")
)

// Evacuate copies the live contents of entries below `to` from the log into Pebble, in the
// background. The log must keep those entries until done is called, when the copies are on disk. It
// fails, changing nothing, if an entry is not yet applied, another evacuation is running, or the
// log cannot be read. The caller spends the time of a checkpoint, from whose rows the contents are
// listed.
func (g *Group) Evacuate(_, to uint64, done func(error)) {
	g.settle()
	switch at := g.where.Load(); {
	case g.partial:
		done(fmt.Errorf("group %d: %w", g.id, errPartial))
		return
	case to <= at.floor:
		done(nil)
		return
	case to > g.applied.index+1:
		done(fmt.Errorf("group %d: cannot move the messages of entries up to %d out of the log: only %d are applied",
			g.id, to-1, g.applied.index))
		return
	case g.evac != nil:
		done(fmt.Errorf("group %d: %w", g.id, errEvacuating))
		return
	}
	g.machineMu.Lock()
	g.m.Exact()
	g.m.WatchReferences(to)
	g.machineMu.Unlock()
	j := g.begin(&job{keepsView: true})
	known := g.zones
	g.zones = newZoneMap(known.zones)
	e := &evacuation{to: to, extra: g.extraRefs(g.refs.floor, to), abort: make(chan struct{}), finished: make(chan struct{})}
	g.evac = e
	go func() {
		e.err = g.evacuate(e, j, known)
		close(e.finished)
		done(e.err)
	}()
}

// evacuate copies the contents to Pebble and flushes them. Only then does it direct readers there.
func (g *Group) evacuate(e *evacuation, checkpoint *job, known zoneMap) (err error) {
	<-checkpoint.finished
	defer checkpoint.view.Close() //nolint:errcheck // closing a Pebble snapshot never fails
	if checkpoint.err != nil {
		return checkpoint.err
	}
	at := *g.where.Load()
	rows := storedRows{from: checkpoint.view, g: g, generation: at.generation, abort: e.abort}
	if e.zones, err = rows.zones(known); err != nil {
		return err
	}
	if err = g.copyContents(e, rows.census(e.zones, firstLoc(at.floor), firstLoc(e.to), e.extra)); err == nil {
		at.floor = e.to
		g.where.Store(&at)
		return nil
	}
	// Delete the copies made so far. Their messages may be settled before the next attempt, and then
	// nothing would delete them.
	b := pebbleOf(g.db).NewBatch()
	defer b.Close()
	b.DeleteRange(contentKey(g.id, at.generation, firstLoc(at.floor)), contentKey(g.id, at.generation, firstLoc(e.to)), nil)
	return errors.Join(err, g.db.apply(b))
}

func (g *Group) copyContents(e *evacuation, live *census) error {
	w := bulk{db: g.db, b: pebbleOf(g.db).NewBatch()}
	defer w.close()
	var contents int
	var bytes int64
	key := contentKey(g.id, live.rows.generation, 0)
	err := live.each(func(page []counted) error {
		contents += len(page)
		e.runs = appendRuns(e.runs, page, g.db.kind.sizes.run)
		return g.readLog(page, func(loc message.Loc, b []byte) error {
			if isClosed(e.abort) {
				return errAbandoned
			}
			bytes += int64(len(b))
			return w.set(withLoc(key, loc), b)
		})
	})
	if err != nil {
		return err
	}
	// The index up to which contents were evacuated is written with the last copies. If that index
	// is on disk, all copies are too.
	if err := w.set(metaKey(g.id, metaFloor), encodeIndex(e.to)); err != nil {
		return err
	}
	if err := w.commit(); err != nil {
		return err
	}
	if err := g.db.flush(); err != nil {
		return err
	}
	if f := g.db.o.Metrics.Evacuated; f != nil {
		f(g.id, contents, bytes)
	}
	return nil
}

// takeReferences counts the references to evacuated contents that have begun or ended. Those of a
// running evacuation wait for its end.
func (g *Group) takeReferences() {
	e := g.evac
	if e == nil && len(g.refs.runs) == 0 {
		return
	}
	change := func(loc message.Loc, n int) {
		switch {
		case loc.Index() < g.refs.floor:
			g.refs.change(loc, n)
		case n > 0:
			e.begun = append(e.begun, loc)
		default:
			e.ended = append(e.ended, loc)
		}
	}
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	g.m.TakeReferences(func(loc message.Loc) { change(loc, 1) }, func(loc message.Loc) { change(loc, -1) })
}

// settle takes over the result of an evacuation that has finished.
func (g *Group) settle() {
	e := g.evac
	if e == nil {
		g.settleReplayed()
		return
	}
	if !isClosed(e.finished) {
		return
	}
	g.takeReferences()
	g.evac = nil
	g.zones = g.zones.redrawn(e.zones)
	if e.err != nil {
		g.raiseFloor(nil, g.refs.floor)
		return
	}
	g.raiseFloor(e.runs, e.to)
	for _, loc := range e.begun {
		g.refs.change(loc, 1)
	}
	for _, loc := range e.ended {
		g.refs.change(loc, -1)
	}
}

// settleReplayed completes an evacuation that was ahead of the checkpoint at startup, once its
// entries are applied again. Versions up to 0.5 evacuated without a checkpoint.
func (g *Group) settleReplayed() {
	floor := g.where.Load().floor
	if floor == g.refs.floor || floor > g.applied.index+1 || g.partial {
		return
	}
	err := g.commitExactRows()
	if err == nil {
		err = g.countStored(floor, g.extraRefs(g.swept, floor))
	}
	if err != nil {
		g.db.fail(err)
	}
}

// raiseFloor counts the references to the contents of the entries before `to` from now on, and no others.
func (g *Group) raiseFloor(runs []run, to uint64) {
	g.refs.extend(runs, to)
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	g.m.SetFloor(to)
	g.m.WatchReferences(to)
}

// abandon cancels a running evacuation and waits for it to stop.
func (g *Group) abandon() {
	if g.evac != nil && !isClosed(g.evac.finished) {
		close(g.evac.abort)
		<-g.evac.finished
	}
}
