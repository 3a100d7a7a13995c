package management

import "slices"

// best keeps the first of many things in an order, and never many more than are wanted.
type best[T any] struct {
	limit   int
	compare func(a, b T) int
	items   []T
	full    bool // items[most-1] was the last of the best when they were sorted
}

func (b *best[T]) add(x T) {
	if b.full && b.compare(x, b.items[b.limit-1]) >= 0 {
		return
	}
	if b.items = append(b.items, x); len(b.items)-b.limit > max(b.limit, 64) {
		b.sorted()
	}
}

// sorted are the best so far, in order.
func (b *best[T]) sorted() []T {
	slices.SortStableFunc(b.items, b.compare)
	b.full = b.limit > 0 && len(b.items) >= b.limit
	b.items = b.items[:min(b.limit, len(b.items))]
	return b.items
}
