package packed

import "encoding/binary"

// A batch is the stored form of a block's batched rows. Each row has the distance of its number from the
// previous one, and then its texts. A text has the length of the prefix that it shares with the previous
// row's, the length of the rest, and the rest. All numbers are varints.
//
// Removing a row does not change the batch until half of the block is gone. Otherwise, removing one row of
// every block would rewrite the whole table. After loading, the caller therefore says which rows it still
// uses, and their first value becomes the number of uses.

func (t *Table) markUnsaved(b *block) {
	if !b.unsaved {
		b.unsaved = true
		t.unsaved = append(t.unsaved, b)
	}
}

// Save reports the batches that have changed since the last call, and those that are gone. A batch is
// identified by a number that is below those of its rows, and not below those of earlier batches' rows. The
// slice is valid only during the callback.
func (t *Table) Save(put func(after uint64, batch []byte), del func(after uint64)) {
	var batch []byte
	for _, b := range t.unsaved {
		batch = t.appendBatch(batch[:0], b)
		if len(batch) > 0 {
			put(b.after, batch)
		} else if b.saved {
			del(b.after)
		}
		b.saved = len(batch) > 0
		b.unsaved = false
	}
	t.unsaved = nil
}

func (t *Table) appendBatch(dst []byte, b *block) []byte {
	previous := Row{Number: b.after}
	for i := range b.Len() {
		if !b.isBatched(i) {
			continue
		}
		r := t.read(b, i)
		dst = binary.AppendUvarint(dst, r.Number-previous.Number)
		previous.Number = r.Number
		for k, text := range r.Texts {
			shared := commonPrefix(text, previous.Texts[k])
			dst = binary.AppendUvarint(dst, uint64(shared))
			dst = binary.AppendUvarint(dst, uint64(len(text)-shared))
			dst = append(dst, text[shared:]...)
			previous.Texts[k] = append(previous.Texts[k][:shared], text[shared:]...)
		}
	}
	return dst
}

// Load adds a batch that Save has reported, before any row with a number above after is added. Use and
// DropUnused must follow. It reports whether the batch is well formed, and valid accepts all its rows. If
// not, the table must be discarded.
func (t *Table) Load(after uint64, batch []byte, valid func(*Row) bool) bool {
	if after < t.highest || len(batch) == 0 {
		return false
	}
	b := t.appendBlock(after)
	b.saved = true
	r := Row{Number: after, Batched: true}
	for len(batch) > 0 {
		var ok bool
		if batch, ok = r.advance(batch); !ok || b.Len() == t.blockRows() || !valid(&r) {
			return false
		}
		t.insert(b, b.Len(), &r)
	}
	return true
}

// advance replaces a row by the next one of a batch.
func (r *Row) advance(batch []byte) (rest []byte, ok bool) {
	ok = true
	next := func() uint64 {
		value, size := binary.Uvarint(batch)
		ok = ok && size > 0
		batch = batch[max(size, 0):]
		return value
	}
	previous := r.Number
	r.Number += next()
	for k, text := range r.Texts {
		shared := next()
		length := next()
		if shared > uint64(len(text)) || length > uint64(len(batch)) {
			return nil, false
		}
		r.Texts[k] = append(text[:shared], batch[:length]...)
		batch = batch[length:]
	}
	return batch, ok && r.Number > previous
}

// Use counts a use of a number, if it belongs to a batched row. The table must not be ranked.
func (t *Table) Use(number uint64) {
	if p, found := t.search(number); found && t.blocks[p.block].isBatched(p.record) {
		b := t.blocks[p.block]
		b.Set(p.record, fieldValues, b.At(p.record, fieldValues)+1)
	}
}

// DropUnused removes the loaded rows that have no use.
func (t *Table) DropUnused() {
	kept := t.blocks[:0]
	for _, b := range t.blocks {
		for i := b.Len() - 1; i >= 0; i-- {
			if b.At(i, fieldValues) == 0 && b.isBatched(i) {
				t.delete(b, i)
			}
		}
		if b.Len() == 0 {
			t.retire(b)
			continue
		}
		kept = append(kept, b)
	}
	clear(t.blocks[len(kept):])
	t.blocks = kept
}
