package ready

import "sort"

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
