package core

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// contentRow has the pieces of a big message's body. Most messages have none.
type contentRow struct {
	sideRow
	Parts []message.Part
}

type content struct {
	meta
	contentRow
	at int // in vhost.contents
}

func (t *content) side() (*sideRow, *int) { return &t.sideRow, &t.at }

func (t *content) key(dst []byte) []byte {
	return codec.Key(dst, tableContent, uint64(t.Vhost), t.Number)
}

func (t *contentRow) code(c *codec.Coder) {
	t.codeSide(c)
	c.Parts(&t.Parts)
}

// contentTable is the optional per-message table that locates the parts of large bodies.
type contentTable struct{}

// lay implements sideTable. A message derived from another shares the original's parts, and adds
// its own references to them.
func (contentTable) lay(m *Machine, v *vhost, number uint64, refs uint32, x sideData) bool {
	parts := x.parts
	if from := v.contents.of[x.of]; from != nil {
		parts = from.Parts
		m.live.AddParts(parts)
	}
	if len(parts) == 0 {
		return false
	}
	m.steps += len(parts) * stepsVisit
	m.touch(v.contents.add(&content{contentRow: contentRow{sideRow{v.Vhost, number, refs}, parts}}))
	return true
}

func (contentTable) find(v *vhost, number uint64) sideObject { return v.contents.find(number) }

// drop implements sideTable.
func (contentTable) drop(m *Machine, v *vhost, number uint64) {
	if t, last := v.contents.drop(m, number); last {
		m.live.RemoveParts(t.Parts)
	}
}

func (contentTable) each(v *vhost, visit func(object)) { visitAll(v.contents.list, visit) }

func (contentTable) load(m *Machine, t codec.Table, c *codec.Coder) bool {
	if t != tableContent {
		return false
	}
	x := &content{meta: meta{stored: true}}
	x.code(c)
	if v := m.vhostOf(c, x.Vhost); v != nil {
		v.contents.add(x)
	}
	return true
}

// contentOf returns the location of a message's content, with the record itself if it is in the
// current entry.
func (m *Machine) contentOf(v *vhost, r *ready.Ref) (c Content) {
	m.locate(&c, v, r)
	return c
}

// locate fills in the location of a message's content in place, which saves a copy on the hot path.
func (m *Machine) locate(c *Content, v *vhost, r *ready.Ref) {
	c.Number, c.Loc, c.Size = r.Number, message.Loc(r.Loc), r.Size
	if c.Loc.Index() == m.index {
		at := c.Loc.Offset()
		c.Record = m.data[at : at+int(r.Size)]
	}
	c.Parts = v.partsOf(r)
}

// partsOf returns the parts of a large message's body, or nil for any other message.
func (v *vhost) partsOf(r *ready.Ref) []message.Part {
	if r.Flags&flagInPieces == 0 || v.contents.of[r.Number] == nil {
		return nil
	}
	return v.contents.of[r.Number].Parts
}

// sizeOf returns a message's stored size in bytes: its record plus any parts.
func (v *vhost) sizeOf(r *ready.Ref) uint64 {
	if r.Flags&flagInPieces == 0 {
		return uint64(r.Size)
	}
	return uint64(r.Size) + v.partBytes(r.Number)
}

func (v *vhost) partBytes(number uint64) (n uint64) {
	if t := v.contents.of[number]; t != nil {
		for i := range t.Parts {
			n += uint64(t.Parts[i].Size)
		}
	}
	return n
}

// dropContent ends one reference to a message.
func (m *Machine) dropContent(v *vhost, r *ready.Ref) {
	m.steps += stepsVisit
	m.live.Remove(r.Loc, r.Size)
	if r.Flags&(flagInPieces|flagSideData) != 0 {
		m.dropSideData(v, r)
	}
	if m.follows() {
		m.lose(v.tracedBy(r.Number))
	}
}
