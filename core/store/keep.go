package store

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store/streams"
	"github.com/understudy-mq/understudy/internal/damage"
)

// keeper writes the state machine's changes to streams into files. It belongs to the apply
// goroutine.
type keeper struct {
	set    *streams.Set
	loaded uint64 // the entry at which the state was loaded
	// older lists contents of earlier entries that were copied into stream files. The log must keep
	// them until the next checkpoint is on disk, because a restart copies them again.
	older []older

	owed debts

	data []byte // the entry being applied
	renderer
}

// renderer is the scratch space for assembling stream messages.
type renderer struct {
	record message.Record
	props  []byte
	parts  [][]byte
}

// older is a content of an earlier entry that was appended to a stream at log index at.
type older struct {
	ref
	at uint64
}

// unsaved returns the message contents of earlier entries that a restart from the checkpoint at
// index durable would copy into streams again, and forgets the others.
func (k *keeper) unsaved(durable uint64) []older {
	n := 0
	for n < len(k.older) && k.older[n].at <= durable {
		n++
	}
	k.older = k.older[n:]
	return k.older
}

// openStreams opens the stream files that the newest checkpoint lists.
func (g *Group) openStreams() error {
	fs := g.db.fs
	g.kept.set = streams.New(fs, fs.PathJoin(g.db.o.Streams, strconv.FormatUint(g.id, 10)), g.db.o.Wanted)
	g.kept.loaded, _ = g.Applied()
	g.kept.set.ReportTo(g.db.o.Damage)
	if g.db.o.Linked {
		g.kept.set.Linked()
	}
	g.kept.set.KeepReplaced(func() bool { return !g.db.o.Disk.Read().Low() })
	rows := storedRows{from: pebbleOf(g.db), g: g, generation: g.where.Load().generation}
	err := rows.loadFiles(g.kept.set)
	if err == nil {
		err = g.kept.owed.load(rows)
	}
	if err == nil {
		err = g.kept.set.Loaded()
	}
	if err == nil {
		err = g.expectStreams()
	}
	if err != nil {
		return fmt.Errorf("group %d: opening the files of its streams: %w", g.id, err)
	}
	return nil
}

func (r storedRows) loadFiles(set *streams.Set) error {
	prefix := filesPrefix(r.g.id)
	return r.scan(keyRange{prefix, filesEnd(r.g.id)}, func(key, value []byte) error { return set.Load(key[len(prefix):], value) })
}

// expectStreams compares the stream files with a state that has just been loaded, to find missing
// messages.
func (g *Group) expectStreams() (err error) {
	has := map[uint64]bool{}
	g.m.Streams(func(stream uint64, runs [][2]uint64) {
		has[stream] = true
		err = errors.Join(err, g.kept.set.Expect(stream, runs))
	})
	g.kept.set.Retain(func(stream uint64) bool { return has[stream] })
	return err
}

// keep writes an entry's changes to streams into their files.
func (g *Group) keep(index uint64, data []byte, kept []core.Kept) error {
	g.kept.data = data
	defer func() { g.kept.data = nil }()
	for i := range kept {
		if err := g.keepOne(index, &kept[i]); err != nil {
			err = fmt.Errorf("group %d: entry %d: writing a stream: %w", g.id, index, err)
			g.db.fail(err)
			return err
		}
	}
	return nil
}

func (g *Group) keepOne(index uint64, x *core.Kept) error {
	switch x.Kind {
	case core.KeptNone:
		g.kept.set.End(x.Stream)
		return nil
	case core.KeptFrom:
		return g.kept.set.Stream(x.Stream).KeepFrom(x.Offset)
	}
	s := g.kept.set.Stream(x.Stream)
	err := g.kept.read(x, func(c ref) ([]byte, error) { return g.olderContent(index, c) })
	if damage.Classify(err) == damage.Damaged {
		g.owe(x, err)
		return s.Skip(x.Offset)
	}
	if err != nil { // the message is intact, and a restart copies it
		return damage.Explain(err)
	}
	buf, err := s.Room(x.Offset, x.Stamp, x.Begins)
	if err == nil {
		s.Added(g.kept.appendTo(buf, x))
	}
	return err
}

// read loads the record and the parts of a message.
func (k *renderer) read(x *core.Kept, content func(ref) ([]byte, error)) (err error) {
	record := x.Record
	if record == nil {
		record, err = content(ref{x.Loc, x.Size})
	}
	k.parts = k.parts[:0]
	for _, p := range x.Parts {
		var b []byte
		if err == nil {
			b, err = content(ref{p.Loc, p.Size})
		}
		k.parts = append(k.parts, b)
	}
	if err != nil {
		return err
	}
	return message.ParseRecord(record, &k.record)
}

// appendTo appends the message that was read as consumers receive it: reassembled, and with the broker's headers.
func (k *renderer) appendTo(dst []byte, x *core.Kept) []byte {
	r := &k.record
	core.Render(r, x.Extra)
	k.props = message.AppendWithNumber(k.props[:0], r.Properties, message.HeaderOffset, int64(x.Offset))
	r.Properties = k.props
	dst = message.AppendRecord(dst, r)
	for _, p := range k.parts {
		dst = append(dst, p...)
	}
	clear(k.parts)
	return append(dst, r.Body...)
}

// olderContent reads a content for a stream. If it is in an entry before the current one, it is
// retained until the next checkpoint.
func (g *Group) olderContent(index uint64, c ref) ([]byte, error) {
	if at := c.loc.Offset(); c.loc.Index() == index {
		return g.kept.data[at : at+int(c.size)], nil
	}
	g.kept.older = append(g.kept.older, older{c, index})
	return g.realContent(c)
}

// collectFiles adds the changed rows about stream files to a checkpoint's batch.
func collectFiles(g *Group, b *pebble.Batch) *streams.Unsaved {
	prefix := filesPrefix(g.id)
	applied, _ := g.Applied()
	g.kept.set.Advanced(g.kept.loaded, applied)
	collectDebts(g, b)
	files, err := g.kept.set.Collect(
		func(key, value []byte) { b.Set(append(prefix, key...), value, nil) },
		func(key []byte) { b.Delete(append(prefix, key...), nil) })
	if err != nil {
		g.db.fail(err)
	}
	return files
}

// sync syncs stream files. An error fails the store.
func (d *DB) sync(files *streams.Unsaved) error {
	if err := files.Sync(); err != nil {
		d.fail(err)
		return d.failure
	}
	return nil
}

// Read returns a reader of the stream with the number that core.Kept reports. Safe from any
// goroutine.
func (g *Group) Read(stream, offset uint64, since int64) *streams.Reader {
	return g.kept.set.Stream(stream).Read(offset, since)
}

// Files returns this node's stream files of the group, for filling their gaps and for serving other
// nodes. Safe from any goroutine.
func (g *Group) Files() *streams.Set { return g.kept.set }
