package packed

import (
	"container/heap"
	"slices"
)

// rankValues is the number of values by which rows are ranked.
const rankValues = 3

// rank has a row's first values, and then its number.
type rank [rankValues + 1]uint64

// NewRankedTable is like NewTable, for a table that also finds its lowest row.
func NewRankedTable(values int) *Table {
	t := NewTable(values)
	t.ranking = &ranking{}
	return t
}

// Lowest returns the first three values and the number of the row that is lowest in that order. The table must
// be ranked, and not empty.
func (t *Table) Lowest() (values [rankValues]uint64, number uint64) {
	lowest := &(*t.ranking)[0].lowest
	return [rankValues]uint64(lowest[:]), lowest[rankValues]
}

// ranking is a heap of blocks, by their lowest rows. A nil ranking ignores all changes.
type ranking []*block

var _ heap.Interface = (*ranking)(nil)

func (b *block) rankOf(i int) rank {
	return rank{b.At(i, fieldValues), b.At(i, fieldValues+1), b.At(i, fieldValues+2), b.At(i, fieldNumber)}
}

// undercuts reports whether a row is before the block's lowest one.
func (b *block) undercuts(i int) bool {
	for k := range rankValues {
		if value := b.At(i, fieldValues+k); value != b.lowest[k] {
			return value < b.lowest[k]
		}
	}
	return b.At(i, fieldNumber) < b.lowest[rankValues]
}

// consider takes note of a new or changed row.
func (r *ranking) consider(b *block, i int) {
	if r != nil && (b.place == 0 || b.undercuts(i)) {
		b.lowest = b.rankOf(i)
		r.settle(b)
	}
}

// withdraw takes note that a row has lost its rank.
func (r *ranking) withdraw(b *block, number uint64) {
	if b.lowest[rankValues] == number {
		r.review(b)
	}
}

// review searches a block for its lowest row.
func (r *ranking) review(b *block) {
	if r == nil || b.Len() == 0 {
		return
	}
	for i := range b.Len() {
		if i == 0 || b.undercuts(i) {
			b.lowest = b.rankOf(i)
		}
	}
	r.settle(b)
}

func (r *ranking) settle(b *block) {
	if b.place == 0 {
		heap.Push(r, b)
	} else {
		heap.Fix(r, b.place-1)
	}
}

func (r *ranking) remove(b *block) {
	if r != nil {
		heap.Remove(r, b.place-1)
	}
}

// Len implements heap.Interface.
func (r *ranking) Len() int { return len(*r) }

// Less implements heap.Interface.
func (r *ranking) Less(i, j int) bool {
	return slices.Compare((*r)[i].lowest[:], (*r)[j].lowest[:]) < 0
}

// Swap implements heap.Interface.
func (r *ranking) Swap(i, j int) {
	all := *r
	all[i], all[j] = all[j], all[i]
	all[i].place = i + 1
	all[j].place = j + 1
}

// Push implements heap.Interface.
func (r *ranking) Push(x any) {
	b, _ := x.(*block)
	*r = append(*r, b)
	b.place = len(*r)
}

// Pop implements heap.Interface.
func (r *ranking) Pop() any {
	last := len(*r) - 1
	b := (*r)[last]
	*r = slices.Delete(*r, last, last+1)
	return b
}
