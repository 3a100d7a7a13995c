package ready

import "iter"

// AppendAfter appends the messages with a number above the given one to dst, in order, until dst
// has limit entries.
func (l *List) AppendAfter(dst []Ref, number uint64, limit int) []Ref {
	if l.n == 0 {
		return dst
	}
	for at := max(l.chunkOf(number), l.head); at < len(l.chunks) && len(dst) < limit; at++ {
		c := l.chunks[at]
		dst = c.appendTo(dst, c.upTo(number), limit)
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
		if l.Len() == 0 {
			return
		}
		at, _, _ := l.find(number)
		for _, c := range l.chunks[at:] {
			for place := c.first; place < c.end(); place++ {
				if x := c.at(place); x.Number > number && !yield(x) {
					return
				}
			}
		}
	}
}
