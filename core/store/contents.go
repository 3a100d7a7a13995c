package store

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/core/message"
)

// Content reads the record of size bytes at loc from the log or, after an evacuation, from Pebble.
// The caller must not modify the result. It fails if the record is damaged or was deleted with its
// last reference. Safe from any goroutine.
func (g *Group) Content(loc message.Loc, size uint32) ([]byte, error) {
	g.db.life.RLock()
	defer g.db.life.RUnlock()
	if g.db.closed {
		return nil, ErrClosed
	}
	for c := (ref{loc, size}); ; {
		at := g.where.Load()
		b, err := g.content(at, c)
		// Retry if an evacuation or an install moved the content during the read.
		if err == nil || g.where.Load() == at {
			return b, err
		}
	}
}

func (g *Group) content(at *place, c ref) ([]byte, error) {
	if c.loc.Index() < at.floor {
		return g.movedContent(pebbleOf(g.db), at.generation, c)
	}
	b, err := g.o.ReadEntry(c.loc.Index(), c.loc.Offset(), int(c.size))
	if err != nil {
		return nil, fmt.Errorf("group %d: content at entry %d offset %d: %w", g.id, c.loc.Index(), c.loc.Offset(), err)
	}
	return b, nil
}

// movedContent reads a content that was moved out of the log.
func (g *Group) movedContent(r getter, generation uint64, c ref) ([]byte, error) {
	b, closer, err := r.Get(contentKey(g.id, generation, c.loc))
	if err != nil {
		return nil, fmt.Errorf("group %d: content at entry %d offset %d, moved out of the log: %w",
			g.id, c.loc.Index(), c.loc.Offset(), explained(err))
	}
	defer closer.Close()
	if len(b) != int(c.size) {
		return nil, fmt.Errorf("group %d: content at entry %d offset %d has %d bytes, not %d: the store is damaged",
			g.id, c.loc.Index(), c.loc.Offset(), len(b), c.size)
	}
	return bytes.Clone(b), nil
}

// spanBytes limits the size of one read that covers several contents of a log entry.
const spanBytes = 1 << 20

// readLog calls visit with each content of refs, which must be in log order; b is valid only during
// the call. Contents of one entry are read together, because every read verifies the checksum of
// the whole entry.
func (g *Group) readLog(refs []ref, visit func(c ref, b []byte) error) error {
	for len(refs) > 0 {
		n, size := joint(refs)
		first := refs[0].loc
		b, err := g.o.ReadEntry(first.Index(), first.Offset(), size)
		if err != nil {
			return fmt.Errorf("group %d: reading contents of entry %d: %w", g.id, first.Index(), err)
		}
		if len(b) != size {
			return fmt.Errorf("group %d: reading contents of entry %d: %d bytes at offset %d, not %d",
				g.id, first.Index(), len(b), first.Offset(), size)
		}
		for _, c := range refs[:n] {
			at := c.loc.Offset() - first.Offset()
			if err := visit(c, b[at:at+int(c.size)]); err != nil {
				return err
			}
		}
		refs = refs[n:]
	}
	return nil
}

// joint returns how many leading refs one read can cover, and the size of that read in bytes.
func joint(refs []ref) (n, size int) {
	first := refs[0].loc
	size = int(refs[0].size)
	for n = 1; n < len(refs) && refs[n].loc.Index() == first.Index(); n++ {
		end := refs[n].loc.Offset() + int(refs[n].size) - first.Offset()
		if end > spanBytes {
			break
		}
		size = max(size, end)
	}
	return n, size
}

// evacuation is a move of contents out of the log.
type evacuation struct {
	to       uint64
	refs     []ref         // the contents to copy, in log order, without duplicates
	abort    chan struct{} // closed to cancel the evacuation
	finished chan struct{} // closed when err is known
	err      error
}

var (
	errEvacuating = errors.New("messages are already being moved out of the log")
	errAbandoned  = errors.New("stopped moving messages out of the log: a snapshot is being installed, or the store is closed")
)

// Evacuate copies the live contents of entries below `to` from the log into Pebble, in the
// background. The log must keep those entries until done is called, when the copies are on disk. It
// fails, changing nothing, if an entry is not yet applied, another evacuation is running, or the
// log cannot be read.
func (g *Group) Evacuate(_, to uint64, done func(error)) {
	g.settle()
	switch at := g.where.Load(); {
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
	refs := collectRefs(g.m, g.refs.floor, to)
	g.machineMu.Unlock()
	refs = append(refs, g.extraRefs(g.refs.floor, to)...)
	sortRefs(refs)
	refs = distinct(refs)
	e := &evacuation{to: to, refs: refs, abort: make(chan struct{}), finished: make(chan struct{})}
	g.evac = e
	go func() {
		e.err = g.evacuate(e)
		close(e.finished)
		done(e.err)
	}()
}

// evacuate copies the contents to Pebble and flushes them. Only then does it direct readers there.
func (g *Group) evacuate(e *evacuation) error {
	at := *g.where.Load()
	err := g.copyContents(e, at.generation)
	if err == nil {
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

// batchBytes is the size at which bulk writes are handed to Pebble.
const batchBytes = 1 << 20

func (g *Group) copyContents(e *evacuation, generation uint64) error {
	// The contents of settled messages are not copied, so those settlements must survive a loss of power.
	if err := g.db.syncLog(); err != nil {
		return err
	}
	w := bulk{db: g.db, b: pebbleOf(g.db).NewBatch()}
	defer w.close()
	var total int64
	err := g.readLog(e.refs, func(c ref, b []byte) error {
		select {
		case <-e.abort:
			return errAbandoned
		default:
		}
		total += int64(len(b))
		return w.set(contentKey(g.id, generation, c.loc), b)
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
		f(g.id, len(e.refs), total)
	}
	return nil
}

// settle passes the log index that a finished evacuation has reached to the state machine. From
// then on the state machine reports changes of references to the evacuated contents.
func (g *Group) settle() {
	e := g.evac
	if e == nil {
		return
	}
	select {
	case <-e.finished:
	default:
		return
	}
	// After a restart the evacuated entries may have to be applied first.
	if e.err == nil && e.to > g.applied.index+1 {
		return
	}
	g.evac = nil
	if e.err != nil {
		return
	}
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	g.refs.raise(g.m, e.to, e.refs)
	g.m.SetFloor(e.to)
}

// abandon cancels a running evacuation and waits for it to stop.
func (g *Group) abandon() {
	if g.evac == nil {
		return
	}
	select {
	case <-g.evac.finished:
	default:
		close(g.evac.abort)
		<-g.evac.finished
	}
}

// resumeEvacuation completes, at startup, an evacuation whose copies reached the disk but whose
// unreferenced copies were not yet deleted.
func (g *Group) resumeEvacuation(generation, swept, floor uint64) error {
	if swept >= floor {
		return nil
	}
	e := &evacuation{to: floor, finished: make(chan struct{})}
	close(e.finished)
	it, err := pebbleOf(g.db).NewIter(&pebble.IterOptions{
		LowerBound: contentKey(g.id, generation, firstLoc(swept)), UpperBound: contentKey(g.id, generation, firstLoc(floor)),
	})
	if err != nil {
		return fmt.Errorf("group %d: reading contents moved out of the log: %w", g.id, err)
	}
	for ok := it.First(); ok; ok = it.Next() {
		e.refs = append(e.refs, ref{loc: contentLoc(it.Key())})
	}
	if err := it.Close(); err != nil {
		return fmt.Errorf("group %d: reading contents moved out of the log: %w", g.id, err)
	}
	g.evac = e
	g.settle()
	return nil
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

// bulk splits a large write into batches of bounded size.
type bulk struct {
	db *DB
	b  *pebble.Batch
}

func (w *bulk) set(key, value []byte) error {
	w.b.Set(key, value, nil)
	if w.b.Len() < batchBytes {
		return nil
	}
	return w.commit()
}

// commit commits the current batch and starts a new one. The data is on disk after the next flush.
func (w *bulk) commit() error {
	if err := w.db.apply(w.b); err != nil {
		return err
	}
	w.b.Close()
	w.b = pebbleOf(w.db).NewBatch()
	return nil
}

func (w *bulk) close() { w.b.Close() }
