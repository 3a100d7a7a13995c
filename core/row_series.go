package core

import (
	"iter"
	"slices"
)

// series is a list of objects in creation order, which is the same on every replica. To keep
// deletion cheap, an object in the middle is only marked as gone, and the list is compacted when
// many are.
type series[T object] struct {
	list []T
	gone int // number of deleted objects still in list
}

// goneMax is the number of deleted objects up to which their list is never compacted.
const goneMax = 64

func (s *series[T]) add(o T) { s.list = append(s.list, o) }

func (s *series[T]) len() int { return len(s.list) - s.gone }

// oldest returns the first object. The series must not be empty.
func (s *series[T]) oldest() T { return s.list[0] }

// newest returns the last object. The series must not be empty.
func (s *series[T]) newest() T { return s.list[len(s.list)-1] }

// each visits the objects that are not deleted. visit must not delete any.
func (s *series[T]) each(visit func(T)) {
	for _, o := range s.list {
		if !o.state().gone {
			visit(o)
		}
	}
}

// all is like each, for a loop.
func (s *series[T]) all() iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, o := range s.list {
			if !o.state().gone && !yield(o) {
				return
			}
		}
	}
}

// has reports whether an object that is not deleted satisfies a condition.
func (s *series[T]) has(condition func(T) bool) bool {
	return slices.ContainsFunc(s.list, func(o T) bool { return !o.state().gone && condition(o) })
}

// live returns the objects that are not deleted. The caller must not change the slice, nor delete an
// object while it uses the slice.
func (s *series[T]) live() []T {
	if s.gone == 0 {
		return s.list
	}
	return slices.Collect(s.all())
}

// tidy must be called after an object was marked as gone. It trims or compacts the list.
func (s *series[T]) tidy() {
	s.gone++
	var none T
	for len(s.list) > 0 && s.newest().state().gone {
		s.list[len(s.list)-1] = none
		s.list = s.list[:len(s.list)-1]
		s.gone--
	}
	for len(s.list) > 0 && s.oldest().state().gone {
		s.list[0] = none
		s.list = s.list[1:]
		s.gone--
	}
	if s.gone > goneMax && s.gone > len(s.list)/2 {
		s.list = slices.DeleteFunc(s.list, func(o T) bool { return o.state().gone })
		s.gone = 0
	}
}
