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

	data   []byte         // the entry being applied
	record message.Record // record, props and parts are scratch space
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
	prefix := filesPrefix(g.id)
	it, err := pebbleOf(g.db).NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: filesEnd(g.id)})
	if err != nil {
		return fmt.Errorf("group %d: reading the index of stream files: %w", g.id, err)
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var value []byte
		if value, err = it.ValueAndErr(); err == nil {
			err = g.kept.set.Load(it.Key()[len(prefix):], value)
		}
	}
	if e := it.Close(); err == nil {
		err = e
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
	buf, err := s.Room(x.Offset, x.Stamp, x.Begins)
	if err != nil {
		return err
	}
	if buf, err = g.appendKept(buf, index, x); err != nil {
		return err
	}
	s.Added(buf)
	return nil
}

// appendKept appends a stream message to dst as consumers receive it: reassembled, and with the
// broker's headers. If the message is damaged, it logs that and appends nothing.
func (g *Group) appendKept(dst []byte, index uint64, x *core.Kept) ([]byte, error) {
	k := &g.kept
	record, err := x.Record, error(nil)
	if record == nil {
		record, err = g.olderContent(index, ref{x.Loc, x.Size})
	}
	k.parts = k.parts[:0]
	for _, p := range x.Parts {
		var b []byte
		if err == nil {
			b, err = g.olderContent(index, ref{p.Loc, p.Size})
		}
		k.parts = append(k.parts, b)
	}
	r := &k.record
	if err == nil {
		err = message.ParseRecord(record, r)
	}
	// The message is intact, and a restart copies it. An empty one in its place would be permanent.
	if class := damage.Classify(err); class == damage.Denied || class == damage.Passing {
		return nil, damage.Explain(err)
	}
	if err != nil {
		if g.db.o.Logger != nil {
			g.db.o.Logger.Error("a message of a stream cannot be read", "group", g.id, "offset", x.Offset, "error", err)
		}
		return dst, nil
	}
	core.Render(r, x.Extra)
	k.props = message.AppendWithNumber(k.props[:0], r.Properties, message.HeaderOffset, int64(x.Offset))
	r.Properties = k.props
	dst = message.AppendRecord(dst, r)
	for _, p := range k.parts {
		dst = append(dst, p...)
	}
	clear(k.parts)
	return append(dst, r.Body...), nil
}

// olderContent reads a content for a stream. If it is in an entry before the current one, it is
// retained until the next checkpoint.
func (g *Group) olderContent(index uint64, c ref) ([]byte, error) {
	if at := c.loc.Offset(); c.loc.Index() == index {
		return g.kept.data[at : at+int(c.size)], nil
	}
	g.kept.older = append(g.kept.older, older{c, index})
	return g.Content(c.loc, c.size)
}

// collectFiles adds the changed rows about stream files to a checkpoint's batch.
func collectFiles(g *Group, b *pebble.Batch) *streams.Unsaved {
	prefix := filesPrefix(g.id)
	applied, _ := g.Applied()
	g.kept.set.Advanced(g.kept.loaded, applied)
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
