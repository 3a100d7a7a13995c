package packed

import (
	"slices"
	"sort"
)

const (
	valuesMax = 8
	rowTexts  = 2
)

// The fields of a row's record.
const (
	fieldNumber = iota
	fieldBatched
	fieldTexts
	fieldValues = fieldTexts + rowTexts
)

// Row is a row of a Table.
type Row struct {
	Number  uint64 // identifies the row; never 0
	Batched bool   // Save reports the row's number and texts; the caller stores any other row itself
	Values  [valuesMax]uint64
	Texts   [rowTexts][]byte
}

// Table is a set of rows, sorted by number. A nil Table is empty, and can be read. A Row that a method
// returns is valid until the next call.
type Table struct {
	fields  int // of a record
	blocks  []*block
	n       int
	highest uint64 // of the numbers that were ever added

	dictionaries [rowTexts]dictionary
	compressor   *compressor
	ranking      *ranking // nil unless the table is ranked
	unsaved      []*block // in the order of their first changes

	recent position // the result of the last search
	row    Row
	text   []byte
}

// position is the place of a row.
type position struct{ block, record int }

// NewTable returns an empty table whose rows use that many of their values.
func NewTable(values int) *Table { return &Table{fields: fieldValues + values} }

// Len returns the number of rows.
func (t *Table) Len() int {
	if t == nil {
		return 0
	}
	return t.n
}

// IsNewest reports whether a number is above all that the table has ever had.
func (t *Table) IsNewest(number uint64) bool { return number > t.highest }

// search returns the position that a number has, or would have. The block is -1 before the first one.
func (t *Table) search(number uint64) (p position, found bool) {
	if t.Len() == 0 || number <= t.blocks[0].after {
		return position{block: -1}, false
	}
	p = t.recent
	above := func(i int) bool { return i >= len(t.blocks) || t.blocks[i].after >= number }
	if above(p.block) || !above(p.block+1) {
		p.block = sort.Search(len(t.blocks), above) - 1
	}
	b := t.blocks[p.block]
	for end := min(p.record+2, b.Len()); p.record < end; p.record++ {
		if b.At(p.record, fieldNumber) == number {
			t.recent = p
			return p, true
		}
	}
	p.record, found = b.Search(number)
	t.recent = p
	return p, found
}

// Get returns the row with a number, or nil.
func (t *Table) Get(number uint64) *Row {
	p, found := t.search(number)
	if !found {
		return nil
	}
	return t.read(t.blocks[p.block], p.record)
}

// Value returns value k of a row, which must exist. Unlike Get, it does not expand the texts.
func (t *Table) Value(number uint64, k int) uint64 {
	p, _ := t.search(number)
	return t.blocks[p.block].At(p.record, fieldValues+k)
}

// After returns the first row with a higher number, or nil.
func (t *Table) After(number uint64) *Row { return t.Get(t.Next(number)) }

// Next returns the number of the row that After would return, or 0.
func (t *Table) Next(number uint64) uint64 {
	if t.Len() == 0 {
		return 0
	}
	p, found := t.search(number)
	if found {
		p.record++
	}
	if p.block < 0 || p.record == t.blocks[p.block].Len() {
		p = position{block: p.block + 1}
	}
	if p.block == len(t.blocks) {
		return 0
	}
	t.recent = p
	return t.blocks[p.block].At(p.record, fieldNumber)
}

// Last returns the highest number of a row, or 0.
func (t *Table) Last() uint64 {
	if t.Len() == 0 {
		return 0
	}
	b := t.blocks[len(t.blocks)-1]
	return b.At(b.Len()-1, fieldNumber)
}

func (t *Table) read(b *block, i int) *Row {
	r := &t.row
	r.Number = b.At(i, fieldNumber)
	r.Batched = b.isBatched(i)
	for k := range r.Texts {
		r.Texts[k] = t.appendText(r.Texts[k][:0], b, k, handle(b.At(i, fieldTexts+k)))
	}
	for k := range t.fields - fieldValues {
		r.Values[k] = b.At(i, fieldValues+k)
	}
	return r
}

// Add adds a row, unless the table has its number. It reports whether it did.
func (t *Table) Add(r *Row) bool {
	p, ok := t.makeRoom(r.Number)
	if ok {
		b := t.blocks[p.block]
		t.insert(b, p.record, r)
		if r.Batched {
			t.markUnsaved(b)
		}
	}
	return ok
}

// makeRoom returns the position for a new number, in a block that is not full.
func (t *Table) makeRoom(number uint64) (p position, ok bool) {
	if t.IsNewest(number) {
		if t.n == 0 || t.blocks[len(t.blocks)-1].Len() >= t.blockRows() {
			t.appendBlock(number - 1)
		}
		last := len(t.blocks) - 1
		return position{last, t.blocks[last].Len()}, true
	}
	p, found := t.search(number)
	switch {
	case found:
		return p, false
	case p.block < 0:
		t.blocks = slices.Insert(t.blocks, 0, &block{Records: wide(t.fields)})
		return position{}, true
	case t.blocks[p.block].Len() >= t.blockRows():
		t.rebuild(p.block, 1, t.blockRows()/2)
		return t.makeRoom(number)
	}
	return p, true
}

func (t *Table) insert(b *block, i int, r *Row) {
	record := [fieldValues + valuesMax]uint64{fieldNumber: r.Number}
	if r.Batched {
		record[fieldBatched] = 1
	}
	for k, text := range r.Texts {
		record[fieldTexts+k] = uint64(t.keepText(b, k, text))
	}
	copy(record[fieldValues:], r.Values[:])
	b.Insert(i, record[:t.fields])
	t.n++
	t.highest = max(t.highest, r.Number)
	t.ranking.consider(b, i)
}

// Set changes value k of a row, which must exist.
func (t *Table) Set(number uint64, k int, value uint64) {
	p, _ := t.search(number)
	b := t.blocks[p.block]
	b.Set(p.record, fieldValues+k, value)
	t.ranking.withdraw(b, number)
	t.ranking.consider(b, p.record)
}

// Remove removes a row, which must exist.
func (t *Table) Remove(number uint64) {
	p, _ := t.search(number)
	t.delete(t.blocks[p.block], p.record)
	t.shrink(p.block)
}

func (t *Table) delete(b *block, i int) {
	number := b.At(i, fieldNumber)
	for k := range rowTexts {
		if h := handle(b.At(i, fieldTexts+k)); h.inDictionary() {
			t.dictionaries[k].release(h.id())
		}
	}
	b.Delete(i)
	b.removed++
	t.n--
	t.ranking.withdraw(b, number)
}
