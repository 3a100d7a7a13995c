package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/discard"
)

// A damaged block cannot be overwritten or deleted, because the compaction would have to read it. So a
// repair excises the contents around it, and ingests intact copies in the same step. Rows are never
// excised: they would vanish from open Pebble snapshots, and a census would then miss live contents.

const (
	// repairBytes is the size of the contents that a repair tests and replaces together.
	repairBytes = 4 << 20
	// fetchContents is the number of contents that are requested from another replica at once.
	fetchContents = 1024
	// repairFile is in the store's directory until Pebble has ingested it.
	repairFile = "repair.part"
)

// readOrFetch visits contents one by one after a joint read has failed with cause. It takes those that
// read cannot supply from other replicas.
func (g *Group) readOrFetch(refs []counted, cause error, read func(ref) ([]byte, error), visit func(message.Loc, []byte) error) error {
	if g.o.Fetch == nil {
		return cause
	}
	for len(refs) > 0 {
		b, err := read(ref{refs[0].loc, refs[0].size})
		list := [][]byte{b}
		if err != nil {
			list, err = g.fetch(refs[:min(len(refs), fetchContents)])
		}
		if err != nil && errors.Is(cause, err) {
			return cause
		}
		if err != nil {
			return fmt.Errorf("%w: %w", cause, err)
		}
		for i, b := range list {
			if err := visit(refs[i].loc, b); err != nil {
				return err
			}
		}
		refs = refs[len(list):]
	}
	return nil
}

func (g *Group) fetch(refs []counted) ([][]byte, error) {
	parts := make([]message.Part, len(refs))
	for i, c := range refs {
		parts[i] = message.Part{Loc: c.loc, Size: c.size}
	}
	return g.o.Fetch(parts)
}

// Damaged returns the damaged files that the store still uses. Safe from any goroutine.
func (d *DB) Damaged() []string {
	d.mu.Lock()
	paths := slices.Sorted(maps.Keys(d.damaged))
	d.mu.Unlock()
	if len(paths) == 0 {
		return nil
	}
	return slices.DeleteFunc(paths, func(path string) bool {
		if d.uses(path) {
			return false
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.damaged, path)
		d.o.Damage.Repaired(path)
		return true
	})
}

// Between runs a function in a group's apply goroutine, and waits for it.
type Between func(ctx context.Context, group uint64, f func()) error

// Repair makes the store independent of a damaged file. The error wraps damage.ErrUnusable if more than
// contents are damaged. Calls must not overlap, and must end before Close.
func (d *DB) Repair(ctx context.Context, path string, between Between) error {
	d.mu.Lock()
	groups := slices.SortedFunc(maps.Values(d.groups), func(a, b *Group) int { return cmp.Compare(a.id, b.id) })
	d.mu.Unlock()
	for _, part := range d.tables()[path].parts {
		for _, g := range groups {
			if err := g.repairContents(ctx, part, between); err != nil {
				return err
			}
		}
	}
	for _, part := range d.tables()[path].parts {
		if err := d.rewrite(ctx, part); err != nil {
			if other := damagedPath(err); other != "" && other != path {
				return fmt.Errorf("%s must be repaired first: %w", other, err)
			}
			return unusable(err)
		}
	}
	if slices.Contains(d.Damaged(), path) {
		return damage.ErrUnusable
	}
	return nil
}

// rewrite makes Pebble copy the tables that have a range of keys. It first deletes unused keys around the
// range, because a compaction would only move a table that overlaps no other.
func (d *DB) rewrite(ctx context.Context, keys keyRange) error {
	unused := bytes.Repeat([]byte{0xff}, 300) // longer than any name
	after := slices.Concat(keys.end, []byte{0}, unused)
	before := bytes.Clone(bytes.TrimRight(keys.start, "\x00")) // no key has only zeros
	before[len(before)-1]--
	before = append(before, unused...)
	b := pebbleOf(d).NewBatch()
	defer b.Close()
	for _, key := range [][]byte{before, slices.Concat(keys.start, []byte{0}, unused), after} {
		b.Delete(key, nil)
	}
	if err := d.apply(b); err != nil {
		return err
	}
	return d.compactForRepair(ctx, keyRange{before, after})
}

// repairContents replaces the group's unreadable contents within a range of keys.
func (g *Group) repairContents(ctx context.Context, keys keyRange, between Between) error {
	if at := g.where.Load(); at == nil || g.storedWithin(*at, keys) == (locRange{}) {
		return nil
	}
	r := contentRepair{rows: storedRows{g: g, abort: ctx.Done()}}
	var within locRange
	var extra []ref
	var err error
	if stopped := between(ctx, g.id, func() {
		g.settle()
		err = g.commitExactRows()
		at := *g.where.Load()
		within = g.storedWithin(at, keys)
		extra = g.extraRefs(0, at.floor)
		r.rows.generation = at.generation
		r.rows.from = pebbleOf(g.db).NewSnapshot()
	}); stopped != nil {
		return stopped
	}
	defer r.close()
	if err != nil {
		return err
	}
	if err := g.db.flush(); err != nil { // an older checkpoint needs contents that these rows do not
		return err
	}
	zones, err := r.rows.zones(zoneMap{})
	if err != nil {
		return unusable(err)
	}
	r.done = within.from
	live := r.rows.census(zones, within.from, within.to, extra)
	if err := live.each(func(page []counted) error { return r.page(ctx, page) }); err != nil {
		return err
	}
	if err := r.piece(ctx, nil, within.to); err != nil {
		return err
	}
	return r.ingest(ctx)
}

// storedWithin returns the evacuated contents whose keys are in a range, including its end, or zero.
func (g *Group) storedWithin(at place, keys keyRange) locRange {
	all := int(firstLoc(at.floor))
	key := contentKey(g.id, at.generation, 0)
	from := sort.Search(all, func(i int) bool { return bytes.Compare(withLoc(key, message.Loc(i)), keys.start) >= 0 })
	to := sort.Search(all, func(i int) bool { return bytes.Compare(withLoc(key, message.Loc(i)), keys.end) > 0 })
	if from >= to {
		return locRange{}
	}
	return locRange{message.Loc(from), message.Loc(to)}
}

// contentRepair passes through a range of contents. Consecutive unreadable pieces are replaced together,
// because Pebble must read the blocks at both ends of an excision.
type contentRepair struct {
	rows storedRows
	done message.Loc     // the end of the last piece
	from message.Loc     // the start of the pieces in out
	out  *sstable.Writer // nil unless the last piece was unreadable
}

func (r *contentRepair) path() string { return r.rows.g.db.fs.PathJoin(r.rows.g.db.dir, repairFile) }

func (r *contentRepair) page(ctx context.Context, refs []counted) error {
	for len(refs) > 0 {
		n := 0
		for size := 0; n < len(refs) && size < repairBytes; n++ {
			size += int(refs[n].size)
		}
		if err := r.piece(ctx, refs[:n], refs[n-1].loc+1); err != nil {
			return err
		}
		refs = refs[n:]
	}
	return nil
}

// piece tests the keys up to end, among which refs are the live contents.
func (r *contentRepair) piece(ctx context.Context, refs []counted, end message.Loc) error {
	if end <= r.done {
		return nil
	}
	g := r.rows.g
	keys := contentKeys(g.id, r.rows.generation, locRange{r.done, end})
	defer func() { r.done = end }()
	if err := r.rows.scan(keys, func(_, _ []byte) error { return nil }); err == nil || ctx.Err() != nil {
		return errors.Join(ctx.Err(), r.ingest(ctx))
	}
	if r.out == nil {
		f, err := g.db.plainFS.Create(r.path(), vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		r.from = r.done
		r.out = sstable.NewWriter(objstorageprovider.NewFileWritable(f), tableOptions().MakeWriterOptions(0, pebbleOf(g.db).TableFormat()))
	}
	if err := r.out.DeleteRange(keys.start, keys.end); err != nil { // Pebble would ignore an empty table
		return err
	}
	return r.rows.readMoved(refs, func(loc message.Loc, b []byte) error { return r.out.Set(contentKey(g.id, r.rows.generation, loc), b) })
}

// ingest replaces the unreadable pieces, if there are any.
func (r *contentRepair) ingest(ctx context.Context) error {
	if r.out == nil {
		return nil
	}
	err := r.out.Close()
	r.out = nil
	if err != nil {
		return err
	}
	keys := contentKeys(r.rows.g.id, r.rows.generation, locRange{r.from, r.done})
	r.rows.g.db.ingesting.Store(true)
	defer r.rows.g.db.ingesting.Store(false)
	_, err = pebbleOf(r.rows.g.db).IngestAndExcise(ctx, []string{r.path()}, nil, nil, pebble.KeyRange{Start: keys.start, End: keys.end})
	return unusable(err)
}

func (r *contentRepair) close() {
	if r.out != nil {
		_ = r.out.Close()
	}
	_ = discard.Remove(r.rows.g.db.plainFS, r.path(), discard.Temporary()) // it is gone after a success
	_ = r.rows.from.Close()
}
