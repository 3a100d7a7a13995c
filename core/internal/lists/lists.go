package lists

import "slices"

// Divide splits the elements of list[from:] by route: those for which it returns stays are kept,
// and those for which it returns goes are appended to others.
func Divide[T any](list *[]T, from int, others *[]T, route func(*T) (stays, goes bool)) {
	all, n := *list, from
	for i := from; i < len(all); i++ {
		stays, goes := route(&all[i])
		if goes {
			*others = append(*others, all[i])
		}
		if stays {
			all[n] = all[i]
			n++
		}
	}
	clear(all[n:])
	*list = all[:n]
}

// Take removes an element from an unordered list by moving the last one into its place. It returns
// the moved element, or nil.
func Take[T any](list *[]*T, at int) *T {
	l := *list
	last := len(l) - 1
	moved := l[last]
	l[at], l[last] = moved, nil
	*list = l[:last]
	if at == last {
		return nil
	}
	return moved
}

// With returns a sorted list with or without an element. at and there are the result of a
// search for it.
func With[T any](list []T, element T, at int, there, wanted bool) []T {
	switch {
	case wanted && !there:
		return slices.Insert(list, at, element)
	case !wanted && there && at == 0: // a change of a policy removes all in this order
		clear(list[:1])
		return list[1:]
	case !wanted && there:
		return slices.Delete(list, at, at+1)
	}
	return list
}
