package fair

import (
	"cmp"
	"container/list"

	"github.com/RaduBerinde/btreemap"
)

// ranking orders sources by a count. Of two sources with the same count, the one that was set
// earlier is lower. The zero value is empty.
type ranking struct {
	order   rankTree
	ranks   map[Source]rank
	changes uint64
}

// rankTree is a B-tree. If a field named its generic type, Go would compile the tree again for each
// package that can reach a Room or Turns.
type rankTree interface {
	ReplaceOrInsert(rank, Source) (rank, Source, bool)
	Delete(rank) (rank, Source, bool)
	Min() (rank, Source, bool)
	Max() (rank, Source, bool)
}

type rank struct {
	count  int
	change uint64
}

func compareRanks(a, b rank) int {
	return cmp.Or(cmp.Compare(a.count, b.count), cmp.Compare(a.change, b.change))
}

func (r *ranking) set(s Source, count int) {
	if r.order == nil {
		const degree = 8
		r.order = btreemap.New[rank, Source](degree, compareRanks)
		r.ranks = map[Source]rank{}
	}
	r.remove(s)
	r.changes++
	r.ranks[s] = rank{count, r.changes}
	r.order.ReplaceOrInsert(r.ranks[s], s)
}

func (r *ranking) remove(s Source) {
	if old, ok := r.ranks[s]; ok {
		r.order.Delete(old)
		delete(r.ranks, s)
	}
}

// lowest returns the source with the lowest count, or the zero Source if the ranking is empty.
func (r *ranking) lowest() (s Source) {
	if r.order != nil {
		_, s, _ = r.order.Min()
	}
	return s
}

// highest returns the source with the highest count, or the zero Source if the ranking is empty.
func (r *ranking) highest() (s Source) {
	if r.order != nil {
		_, s, _ = r.order.Max()
	}
	return s
}

// lines keeps items in one line for each source, oldest first. The zero value is empty.
type lines[T any] struct {
	bySource map[Source]*list.List // no list is empty
	lengths  ranking
	total    int
}

func (l *lines[T]) add(s Source, item *T) *list.Element {
	if l.bySource == nil {
		l.bySource = map[Source]*list.List{}
	}
	if l.bySource[s] == nil {
		l.bySource[s] = list.New()
	}
	e := l.bySource[s].PushBack(item)
	l.total++
	l.lengths.set(s, l.length(s))
	return e
}

func (l *lines[T]) remove(s Source, e *list.Element) {
	l.bySource[s].Remove(e)
	l.total--
	if n := l.length(s); n > 0 {
		l.lengths.set(s, n)
		return
	}
	delete(l.bySource, s)
	l.lengths.remove(s)
}

func (l *lines[T]) length(s Source) int {
	if line := l.bySource[s]; line != nil {
		return line.Len()
	}
	return 0
}

func (l *lines[T]) longest() Source { return l.lengths.highest() }

// oldest returns the first item of a source, or nil.
func (l *lines[T]) oldest(s Source) *T {
	if line := l.bySource[s]; line != nil {
		return line.Front().Value.(*T)
	}
	return nil
}

// newest returns the last item of a source, or nil.
func (l *lines[T]) newest(s Source) *T {
	if line := l.bySource[s]; line != nil {
		return line.Back().Value.(*T)
	}
	return nil
}
