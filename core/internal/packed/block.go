package packed

import (
	"bytes"
	"slices"
)

const blockRowsMax = 512

// block has the rows of a range of numbers. Only a block that is being added or removed is empty.
type block struct {
	Records
	after   uint64           // the range begins above this number, and ends where the next one begins
	arena   []byte           // see compress.go
	newest  [rowTexts]handle // the last text of each kind in the arena
	removed int              // rows whose texts may still be in the arena, and in the saved batch
	saved   bool             // the block has a saved batch
	unsaved bool             // the block is in Table.unsaved

	lowest rank
	place  int // in the ranking, from 1
}

func (b *block) isBatched(i int) bool { return b.At(i, fieldBatched) != 0 }

// handle refers to a text. It is 0 for an empty one, odd for one in the block's arena, and otherwise
// refers to a dictionary.
type handle uint64

func (h handle) inArena() bool      { return h%2 == 1 }
func (h handle) inDictionary() bool { return h != 0 && h%2 == 0 }
func (h handle) id() uint32         { return uint32(h/2 - 1) }

// keepText stores text k of a new row.
func (t *Table) keepText(b *block, k int, text []byte) handle {
	if len(text) == 0 {
		return 0
	}
	if id, ok := t.dictionaries[k].use(text, t.n); ok {
		return handle(id+1) * 2
	}
	return t.keepInArena(b, k, text)
}

func (t *Table) keepInArena(b *block, k int, text []byte) handle {
	t.text = t.appendText(t.text[:0], b, k, b.newest[k])
	if !bytes.Equal(t.text, text) {
		if t.compressor == nil {
			t.compressor = &compressor{}
		}
		b.newest[k] = handle(len(b.arena))*2 + 1
		t.compressor.add(b, text)
	}
	return b.newest[k]
}

func (t *Table) appendText(dst []byte, b *block, k int, h handle) []byte {
	switch {
	case h.inArena():
		return expand(dst, b.arena, int(h/2))
	case h.inDictionary():
		return append(dst, t.dictionaries[k].terms[h.id()].text...)
	}
	return dst
}

// blockRows returns the most rows of a block. A ranked table searches a whole block for each lowest row.
func (t *Table) blockRows() int {
	if t.ranking != nil {
		return blockRowsMax / 2
	}
	return blockRowsMax
}

// pack gives a block its records, and frees its spare room.
func (t *Table) pack(b *block, values []uint64) {
	b.Records = Pack(values, t.fields)
	b.arena = slices.Clone(b.arena)
}

// appendBlock packs the last block, and adds an empty one, which takes over its memory.
func (t *Table) appendBlock(after uint64) *block {
	b := &block{Records: wide(t.fields), after: after}
	if len(t.blocks) > 0 {
		last := t.blocks[len(t.blocks)-1]
		b.data = last.data[:wordBytes]
		var buffer [blockRowsMax * (fieldValues + 2)]uint64
		t.pack(last, last.Unpack(buffer[:]))
	}
	t.blocks = append(t.blocks, b)
	return b
}

// shrink frees the memory of a block that has lost half of its rows, and joins it with a sparse neighbour.
func (t *Table) shrink(at int) {
	b := t.blocks[at]
	joins := func(other int) bool {
		return other >= 0 && other < len(t.blocks) && b.Len()+t.blocks[other].Len() <= t.blockRows()*3/4
	}
	switch {
	case b.Len() == 0:
		t.retire(b)
		t.blocks = Without(t.blocks, at)
		if len(t.blocks) == 0 {
			t.blocks = nil
			t.compressor = nil
		}
	case b.removed < b.Len():
	case joins(at - 1):
		t.rebuild(at-1, 2, t.blockRows())
	case joins(at + 1):
		t.rebuild(at, 2, t.blockRows())
	default:
		t.rebuild(at, 1, t.blockRows())
	}
}

// retire empties a block that leaves the table, so that Save deletes its batch.
func (t *Table) retire(b *block) {
	t.ranking.remove(b)
	b.Records = Records{}
	b.arena = nil
	if b.saved {
		t.markUnsaved(b)
	}
}

// rebuild replaces one or two blocks by new ones of up to limit rows.
func (t *Table) rebuild(at, count, limit int) {
	old := t.blocks[at : at+count]
	built := []*block{{after: old[0].after}}
	values := make([]uint64, 0, min(limit, count*old[0].Len())*t.fields)
	batched := false
	for _, from := range old {
		for i := range from.Len() {
			if len(values) == limit*t.fields {
				t.pack(built[len(built)-1], values)
				built = append(built, &block{after: from.At(i, fieldNumber) - 1})
				values = values[:0]
			}
			values = t.moveRecord(values, built[len(built)-1], from, i)
			batched = batched || from.isBatched(i)
		}
		t.retire(from)
	}
	t.pack(built[len(built)-1], values)
	for _, b := range built {
		t.ranking.review(b)
		if batched {
			t.markUnsaved(b)
		}
	}
	if count == 2 {
		t.blocks = Without(t.blocks, at+1)
	}
	t.blocks[at] = built[0]
	t.blocks = slices.Insert(t.blocks, at+1, built[1:]...)
}

// moveRecord appends a record to values, and copies its texts to another block's arena.
func (t *Table) moveRecord(values []uint64, to, from *block, i int) []uint64 {
	for k := range t.fields {
		values = append(values, from.At(i, k))
	}
	handles := values[len(values)-t.fields+fieldTexts:][:rowTexts]
	for k, h := range handles {
		if handle(h).inArena() {
			t.row.Texts[k] = t.appendText(t.row.Texts[k][:0], from, k, handle(h))
			handles[k] = uint64(t.keepInArena(to, k, t.row.Texts[k]))
		}
	}
	return values
}
