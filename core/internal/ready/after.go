package ready

import (
	"iter"
	"sort"
)

// AppendAfter appends the messages with a number above the given one to dst, in order, until dst
// has limit entries.
func (l *List) AppendAfter(dst []Ref, number uint64, limit int) []Ref {
	if l.n == 0 {
		return dst
	}
	chunks := l.chunks[l.head:]
	at := sort.Search(len(chunks), func(i int) bool { return chunks[i].refs[len(chunks[i].refs)-1].Number > number })
	for ; at < len(chunks) && len(dst) < limit; at++ {
		live := chunks[at].live()
		live = live[sort.Search(len(live), func(i int) bool { return live[i].Number > number }):]
		dst = append(dst, live[:min(len(live), limit-len(dst))]...)
	}
	return dst
}

// Find returns the message with a number.
func (l *List) Find(number uint64) (Ref, bool) {
	var found [1]Ref
	l.AppendAfter(found[:0], number-1, 1)
	return found[0], found[0].Number == number
}

// After yields the notes with a number above the given one, in order.
func (l *Notes) After(number uint64) iter.Seq[Note] {
	return func(yield func(Note) bool) {
		if l.n == 0 {
			return
		}
		at, _, _ := l.find(number)
		for _, c := range l.chunks[at:] {
			for place := c.first; place < len(c.notes); place++ {
				if x := c.at(place); x.Number > number && !yield(x) {
					return
				}
			}
		}
	}
}
