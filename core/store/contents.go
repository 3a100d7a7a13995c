package store

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/damage"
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
	g.db.readers.Add(1)
	b, closer, err := r.Get(contentKey(g.id, generation, c.loc))
	g.db.readers.Add(-1)
	if err != nil && !errors.Is(err, pebble.ErrNotFound) {
		err = fmt.Errorf("%w: %w", err, damage.ErrNoCopy) // a caller returns this error only after it has asked the other nodes
	}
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

// Cursor reads many contents of a group. Content searches Pebble's files from their roots for each one, but a Cursor
// continues from the last. It keeps those files from being deleted, and must be closed before the store. It is for one goroutine.
type Cursor struct {
	g   *Group
	key []byte
	it  *pebble.Iterator
}

// Cursor returns a new Cursor.
func (g *Group) Cursor() (*Cursor, error) {
	generation := g.where.Load().generation
	first := contentKey(g.id, generation, 0)
	it, err := pebbleOf(g.db).NewIter(&pebble.IterOptions{LowerBound: first, UpperBound: contentEnd(g.id, generation)})
	if err != nil {
		return nil, err
	}
	g.db.readers.Add(1)
	return &Cursor{g, first, it}, nil
}

// Content is like Group.Content.
func (c *Cursor) Content(loc message.Loc, size uint32) ([]byte, error) {
	moved := loc.Index() < c.g.where.Load().floor
	if moved && c.it.SeekGE(withLoc(c.key, loc)) && bytes.Equal(c.it.Key(), c.key) {
		if b, err := c.it.ValueAndErr(); err == nil && len(b) == int(size) {
			return bytes.Clone(b), nil
		}
	}
	return c.g.Content(loc, size) // it is in the log, was moved meanwhile, or is damaged
}

// Close releases the cursor's files.
func (c *Cursor) Close() {
	_ = c.it.Close() // Content has repeated every read that failed
	c.g.db.readers.Add(-1)
}

// spanBytes limits the size of one read that covers several contents of a log entry.
const spanBytes = 1 << 20

// readLog calls visit with each content of refs, which must be in log order; b is valid only during
// the call. Contents of one entry are read together, because every read verifies the checksum of
// the whole entry.
func (g *Group) readLog(refs []counted, visit func(loc message.Loc, b []byte) error) error {
	for len(refs) > 0 {
		n, size := joint(refs)
		first := refs[0].loc
		b, err := g.o.ReadEntry(first.Index(), first.Offset(), size)
		if err != nil {
			cause := fmt.Errorf("group %d: reading contents of entry %d: %w", g.id, first.Index(), err)
			return g.readOrFetch(refs, cause, func(c ref) ([]byte, error) { return g.content(&place{}, c) }, visit)
		}
		if len(b) != size {
			return fmt.Errorf("group %d: reading contents of entry %d: %d bytes at offset %d, not %d",
				g.id, first.Index(), len(b), first.Offset(), size)
		}
		for _, c := range refs[:n] {
			at := c.loc.Offset() - first.Offset()
			if err := visit(c.loc, b[at:at+int(c.size)]); err != nil {
				return err
			}
		}
		refs = refs[n:]
	}
	return nil
}

// joint returns how many leading refs one read can cover, and the size of that read in bytes.
func joint(refs []counted) (n, size int) {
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

// readMoved is readLog for contents that are in Pebble.
func (r storedRows) readMoved(refs []counted, visit func(loc message.Loc, b []byte) error) error {
	if len(refs) == 0 {
		return nil
	}
	keys := contentKeys(r.g.id, r.generation, locRange{refs[0].loc, refs[len(refs)-1].loc + 1})
	var refused error
	err := r.scan(keys, func(key, value []byte) error {
		c := refs[0]
		if contentLoc(key) != c.loc || len(value) != int(c.size) {
			return nil
		}
		refs = refs[1:]
		refused = visit(c.loc, value)
		return refused
	})
	if refused != nil || errors.Is(err, errAbandoned) {
		return err
	}
	if err == nil && len(refs) > 0 {
		err = fmt.Errorf("group %d: content at entry %d offset %d is missing or has the wrong size: the store is damaged",
			r.g.id, refs[0].loc.Index(), refs[0].loc.Offset())
	}
	return r.g.readOrFetch(refs, err, r.movedOrLogged, visit)
}

// movedOrLogged reads a moved content, or its original if the copy is damaged and the log still has the entry.
func (r storedRows) movedOrLogged(c ref) ([]byte, error) {
	b, err := r.g.movedContent(r.from, r.generation, c)
	if errors.Is(err, damage.ErrNoCopy) {
		return r.g.content(&place{}, c)
	}
	return b, err
}

// batchBytes is the size at which bulk writes are handed to Pebble.
const batchBytes = 1 << 20

// keyReserveBytes is about the space that Pebble reserves in a memtable for each key of a batch. A batch that
// needs half of a memtable stays beside it, and allocates a new one. Batches of small messages would then take
// several times the memory that the throttle counts.
const keyReserveBytes = 200

// bulk splits a large write into batches of bounded size.
type bulk struct {
	db *DB
	b  *pebble.Batch
}

func (w *bulk) set(key, value []byte) error {
	w.b.Set(key, value, nil)
	return w.commitIfFull()
}

func (w *bulk) commitIfFull() error {
	if w.b.Len() < batchBytes && uint64(w.b.Count())*keyReserveBytes < w.db.o.MemTableBytes/4 {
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
