package management

import "slices"

// best selects the limit smallest items of a sequence, using memory proportional to limit.
type best[T any] struct {
	limit   int
	compare func(a, b T) int
	items   []T
	full    bool // the last sort left limit items, so items[limit-1] is the cutoff
}

func (b *best[T]) add(x T) {
	if b.full && b.compare(x, b.items[b.limit-1]) >= 0 {
		return
	}
	if b.items = append(b.items, x); len(b.items)-b.limit > max(b.limit, 64) {
		b.sorted()
	}
}

// sorted returns the smallest items so far, in order.
func (b *best[T]) sorted() []T {
	slices.SortStableFunc(b.items, b.compare)
	b.full = b.limit > 0 && len(b.items) >= b.limit
	b.items = b.items[:min(b.limit, len(b.items))]
	return b.items
}
