package core

import (
	"bytes"

	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/packed"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
)

// An annotations row is an object while it changes. A checkpoint packs the rows of a backlog, and a command
// that changes a packed row opens it as an object again. Packing is local to a replica: it changes no
// hash, and no count of steps.
//
// With feature.BatchedAnnotations, new packed rows are also stored in batches instead of one by one.

// packedBytesMax is the largest row that is packed. An object adds little to a larger one.
const packedBytesMax = 2 << 10

// The texts of a packed row of annotations or of a delayed message.
const (
	textKey  = iota // the routing key
	textRest        // the encoded row, without the fields that are kept apart
)

// valueRefs is the only value of a packed row of annotations.
const valueRefs = 0

// vhostAnnotations has the annotations of a vhost's messages.
type vhostAnnotations struct {
	sideRows[*annotations]               // the objects; one that is open overrules its packed row
	packed                 *packed.Table // nil until the first row is packed

	// rest is the last textRest that was decoded, and decoded the result. Neighbours mostly share it.
	rest    []byte
	decoded *annotation.Data
}

// decode sets a.decoded to a packed row's data without the key, and reports whether the row is well formed.
func (a *vhostAnnotations) decode(r *packed.Row) bool {
	if a.decoded != nil && bytes.Equal(a.rest, r.Texts[textRest]) {
		return true
	}
	a.rest = append(a.rest[:0], r.Texts[textRest]...)
	a.decoded = &annotation.Data{}
	c := codec.Coder{Buf: a.rest}
	a.decoded.CodeAfterKey(&c)
	return c.Err == nil && len(c.Buf) == 0
}

// unpackAnnotations returns a packed row as an object.
func (v *vhost) unpackAnnotations(r *packed.Row) *annotations {
	v.annotations.decode(r)
	row := annotationsRow{sideRow{v.Vhost, r.Number, uint32(r.Values[valueRefs])}, new(*v.annotations.decoded)}
	row.Key = string(r.Texts[textKey])
	return &annotations{meta: meta{stored: !r.Batched, packed: true}, annotationsRow: row, vhost: v}
}

// annotationsOf returns a message's annotations, or nil. The caller must not change them, because they
// may be a copy.
func (v *vhost) annotationsOf(number uint64) *annotations {
	if t := v.annotations.of[number]; t != nil || v.annotations.packed == nil {
		return t
	}
	if r := v.annotations.packed.Get(number); r != nil {
		return v.unpackAnnotations(r)
	}
	return nil
}

// shownAnnotations is like annotationsOf, but does not unpack a row of which a delivery shows nothing.
func (v *vhost) shownAnnotations(number uint64) *annotations {
	a := &v.annotations
	if t := a.of[number]; t != nil {
		return t
	}
	if r := a.packed.Get(number); r != nil && a.decode(r) && (a.decoded.Moved || a.decoded.Waited) {
		return v.unpackAnnotations(r)
	}
	return nil
}

// openAnnotations makes an object of a message's annotations if they are packed, so that they can change.
func (m *Machine) openAnnotations(v *vhost, number uint64) {
	if v.annotations.packed.Len() == 0 || v.annotations.of[number] != nil {
		return
	}
	if t := v.annotationsOf(number); t != nil {
		t.hash = m.rowHash(t)
		m.changed(v.annotations.add(t)) // the next checkpoint closes it
	}
}

// encodedAnnotations is a packed row that can be hashed without being decoded. Its annotation.Data is nil.
type encodedAnnotations struct {
	annotations
	row *packed.Row
}

func (t *encodedAnnotations) code(c *codec.Coder) {
	t.codeSide(c)
	c.Bytes(&t.row.Texts[textKey])
	c.Buf = append(c.Buf, t.row.Texts[textRest]...)
}

// eachPackedAnnotations visits the packed rows that are not open. An object is valid only during its visit.
func (v *vhost) eachPackedAnnotations(visit func(object)) {
	a := &v.annotations
	if a.packed.Len() == 0 {
		return
	}
	t := encodedAnnotations{annotations: annotations{vhost: v}}
	for t.row = a.packed.After(0); t.row != nil; t.row = a.packed.After(t.Number) {
		t.sideRow = sideRow{v.Vhost, t.row.Number, uint32(t.row.Values[valueRefs])}
		if a.of[t.Number] == nil {
			visit(&t)
		}
	}
}

func (a *vhostAnnotations) table() *packed.Table {
	if a.packed == nil {
		a.packed = packed.NewTable(valueRefs + 1)
	}
	return a.packed
}

// packAnnotations replaces an object by a packed row, if it was open or its vhost has many. It reports
// whether a batch stores the row.
func (m *Machine) packAnnotations(t *annotations) (batched bool) {
	a := &t.vhost.annotations
	if t.packed {
		a.packed.Set(t.Number, valueRefs, uint64(t.Refs))
		a.remove(t)
		return !t.stored
	}
	if len(a.list) <= m.bounds.unpacked || t.Size() > packedBytesMax {
		return false
	}
	// A batch takes only the newest rows. The scattered ones of a vhost's move would each rewrite a batch.
	batched = !t.stored && m.has(feature.BatchedAnnotations) && a.table().IsNewest(t.Number)
	r := packed.Row{Number: t.Number, Batched: batched}
	r.Values[valueRefs] = uint64(t.Refs)
	m.coder = codec.Coder{Buf: append(m.coder.Buf[:0], t.Key...), Encoding: true}
	t.CodeAfterKey(&m.coder)
	r.Texts[textKey] = m.coder.Buf[:len(t.Key)]
	r.Texts[textRest] = m.coder.Buf[len(t.Key):]
	a.table().Add(&r)
	a.remove(t)
	return batched
}

// annotations adds a changed row to the checkpoint, or leaves it to its batch.
func (c *checkpoint) annotations(t *annotations) {
	if t.gone || !c.m.packAnnotations(t) {
		c.row(t)
	}
	if v, n := t.vhost, len(c.annotated); v.annotations.packed != nil && (n == 0 || c.annotated[n-1] != v) {
		c.annotated = append(c.annotated, v)
	}
}

// annotationBatches adds a vhost's changed batches to the checkpoint. A batch is in the table of the single
// rows, and sorts before those of its range. Its message number is 0.
func (c *checkpoint) annotationBatches(v *vhost) {
	key := func(after uint64) []byte {
		c.key = append(codec.Key(c.key[:0], tableAnnotations, uint64(v.Vhost), after), 0)
		return c.key
	}
	v.annotations.packed.Save(func(after uint64, batch []byte) {
		row := c.begin()
		(&sideRow{Vhost: v.Vhost}).codeSide(row)
		row.U64(&after)
		row.Bytes(&batch)
		c.put(key(after), row.Buf)
	}, func(after uint64) { c.del(key(after)) })
}

// loadAnnotations loads a single row or a batch.
func (m *Machine) loadAnnotations(c *codec.Coder) {
	whole := c.Buf
	var head sideRow
	head.codeSide(c)
	v := m.vhostOf(c, head.Vhost)
	if v == nil {
		return
	}
	a := &v.annotations
	if head.Number == 0 {
		var after uint64
		c.U64(&after)
		if !a.table().Load(after, c.View(), a.decode) {
			c.Fail("invalid batch of annotations")
		}
		return
	}
	c.Buf = whole
	annotationTable{}.load(m, tableAnnotations, c)
	if c.Err == nil {
		m.packAnnotations(a.of[head.Number])
	}
}

// countBatchedAnnotations finishes loading a vhost's batches, which store no counts of references.
func (v *vhost) countBatchedAnnotations() {
	rows := v.annotations.packed
	if rows.Len() == 0 {
		return
	}
	v.eachReference(func(r ready.Ref) {
		if r.Flags&flagSideData != 0 {
			rows.Use(r.Number)
		}
	})
	rows.DropUnused()
}
