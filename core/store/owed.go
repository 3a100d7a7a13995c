package store

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// A dead letter, or a delayed, transactional or large message, reaches a stream from earlier entries. If those are
// unreadable, the stream gets a gap, and the node owes it the message. The state no longer refers to the contents, so
// only that debt keeps them until they can be read again.

var errPlaceholder = errors.New("the content is lost")

// debt is a message that is owed. Its row has the exported fields, so their names must not change.
type debt struct {
	Stream, Offset uint64
	Stamp          int64
	Record         message.Part
	Parts          []message.Part
	Extra          *core.Extra

	saved, givenUp bool
}

// debts are the messages that a group owes, oldest first within each stream.
type debts struct {
	mu     sync.Mutex // guards list
	list   []debt
	repaid bool // a checkpoint has deleted rows, and may not be on disk; it belongs to the apply goroutine
}

func (d *debts) load(rows storedRows) error {
	data := dataKey(rows.g.id, rows.generation)
	return rows.scan(keyRange{append(bytes.Clone(data), kindOwed), append(data, kindOwed+1)}, func(_, value []byte) error {
		x := debt{saved: true}
		err := gob.NewDecoder(bytes.NewReader(value)).Decode(&x)
		d.add(x)
		return err
	})
}

func (d *debts) add(x debt) (count int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = append(d.list, x)
	return len(d.list)
}

func (d *debts) all() []debt {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.list)
}

func (d *debts) contents() (refs []ref) {
	for _, x := range d.all() {
		refs = append(refs, ref{x.Record.Loc, x.Record.Size})
		for _, p := range x.Parts {
			refs = append(refs, ref{p.Loc, p.Size})
		}
	}
	return refs
}

func (g *Group) owe(x *core.Kept, cause error) {
	d := debt{Stream: x.Stream, Offset: x.Offset, Stamp: x.Stamp, Record: message.Part{Loc: x.Loc, Size: x.Size}}
	d.Parts = slices.Clone(x.Parts)
	if x.Extra != nil {
		d.Extra = new(*x.Extra)
		d.Extra.Step = nil
	}
	if g.kept.owed.add(d) == 1 && g.db.o.Logger != nil {
		g.db.o.Logger.Error("a message of a stream cannot be read", "group", g.id, "offset", x.Offset, "error", cause)
	}
}

// collectDebts adds the changed debts to a checkpoint. It must precede the collection of the files' rows, or it could
// end a debt because of a file that this checkpoint does not list.
func collectDebts(g *Group, b *pebble.Batch) {
	d := &g.kept.owed
	d.mu.Lock()
	defer d.mu.Unlock()
	var left []debt
	for _, x := range d.list {
		key := binary.BigEndian.AppendUint64(append(dataKey(g.id, g.where.Load().generation), kindOwed), x.Stream)
		key = binary.BigEndian.AppendUint64(key, x.Offset)
		if x.givenUp || !g.kept.set.IsMissing(x.Stream, x.Offset) {
			b.Delete(key, nil)
			d.repaid = true
			continue
		}
		if !x.saved {
			var value bytes.Buffer
			if err := gob.NewEncoder(&value).Encode(x); err != nil {
				g.db.fail(err)
			}
			b.Set(key, value.Bytes(), nil)
			x.saved = true
		}
		left = append(left, x)
	}
	d.list = left
}

// savesRepayment reports whether a crash could bring back a debt, which would need its contents in the log.
func (g *Group) savesRepayment() bool {
	d := &g.kept.owed
	d.repaid = d.repaid && g.job != nil && !isClosed(g.job.finished)
	return d.repaid
}

// GiveUpOwed lets the next checkpoint release the unreadable contents that streams wait for. The gaps remain.
func (g *Group) GiveUpOwed() {
	d := &g.kept.owed
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range d.list {
		d.list[i].givenUp = true
	}
}

// realContent is Content, but fails for a placeholder, which a stream would deliver as the message.
func (g *Group) realContent(c ref) ([]byte, error) {
	b, err := g.Content(c.loc, c.size)
	if err == nil && g.o.IsPlaceholder != nil && g.o.IsPlaceholder(b) {
		return nil, errPlaceholder
	}
	return b, err
}

// FillOwnGaps passes to fill the missing stream messages that this node can read by now. fill must call the Fill of
// Files. Safe from the one goroutine that fills gaps.
func (g *Group) FillOwnGaps(fill func(stream uint64, blocks []byte) error) (err error) {
	set := g.kept.set
	w := set.Filler(fill)
	stamps := map[uint64]map[uint64]int64{}
	var incomplete []uint64
	for _, l := range set.Missing() {
		if stamps[l.Stream] == nil {
			stamps[l.Stream] = map[uint64]int64{}
			incomplete = append(incomplete, l.Stream)
		}
	}
	var r renderer
	for _, d := range g.kept.owed.all() {
		if d.givenUp || stamps[d.Stream] == nil || !set.IsMissing(d.Stream, d.Offset) {
			continue
		}
		x := core.Kept{Offset: d.Offset, Content: core.Content{Loc: d.Record.Loc, Size: d.Record.Size, Parts: d.Parts, Extra: d.Extra}}
		if r.read(&x, g.realContent) != nil {
			stamps[d.Stream][d.Offset] = d.Stamp
		} else if err := w.Add(d.Stream, d.Offset, d.Stamp, r.appendTo(nil, &x)); err != nil {
			return err
		}
	}
	err = w.Flush()
	for _, stream := range incomplete {
		err = errors.Join(err, w.FillFromUnlisted(stream, stamps[stream]))
	}
	return err
}
