package grouping

import "slices"

// Info describes a group.
type Info struct {
	Key                      uint64
	First                    uint64 // the number of the first waiting message; 0 if none waits
	Waiting, Flying, Retries int
	Holder                   Holder // valid if Flying is not 0
	Since                    int64  // the time of the last progress; valid if Flying or Retries is not 0
	Drains                   bool
}

// Len returns the number of keys that have a message. NoKey does not count.
func (x *Index) Len() int {
	n := len(x.groups.of) + x.small.byKey.Len() + x.idleHolds
	if x.groups.of[NoKey] != nil {
		n--
	}
	return n
}

// Held returns the number of keys that have a message in flight, or one that waits for a retry.
func (x *Index) Held() int { return len(x.holds.of) }

// Info describes the group of a key.
func (x *Index) Info(key uint64) Info {
	info := Info{Key: key}
	if g := x.groups.of[key]; g != nil {
		info.First = g.waiting.first()
		info.Waiting = g.waiting.n
		info.Drains = g.turn == draining
	} else if r := x.small.byKey.Get(key); r != nil {
		info.First = r.Values[valueMessages]
		info.Waiting = len(distancesOf(r))
	}
	if h := x.holds.of[key]; h != nil {
		info.Flying = h.flying
		info.Retries = h.retries
		info.Holder = h.holder
		info.Since = h.since
	}
	return info
}

// Largest returns up to limit groups with the most waiting messages, largest first, without NoKey. Of the
// packed groups, which are all small, it considers only the first.
func (x *Index) Largest(limit int) (list []Info) {
	var candidates []*group // the children, in the heap, of the groups that are listed
	for next := x.bySize[:min(1, len(x.bySize))]; len(list) < limit; {
		if candidates = append(candidates, next...); len(candidates) == 0 {
			break
		}
		g := slices.MaxFunc(candidates, func(a, b *group) int { return a.waiting.n - b.waiting.n })
		candidates = slices.DeleteFunc(candidates, func(other *group) bool { return other == g })
		if g.key != NoKey {
			list = append(list, x.Info(g.key))
		}
		next = x.bySize[min(2*g.bySize+1, len(x.bySize)):min(2*g.bySize+3, len(x.bySize))]
	}
	for r, n := x.small.byKey.After(0), 0; r != nil && n < limit; r, n = x.small.byKey.After(r.Number), n+1 {
		list = append(list, x.Info(r.Number))
	}
	slices.SortStableFunc(list, func(a, b Info) int { return b.Waiting - a.Waiting })
	return list[:min(len(list), max(limit, 0))]
}

// holdsSearched bounds the work of Blocked.
const holdsSearched = 10_000

// Blocked returns up to limit groups that have waiting messages and have made no progress for the
// longest time, oldest first. It searches only the oldest holds.
func (x *Index) Blocked(limit int) (list []Info) {
	searched := 0
	for h := x.byAge.first; h != nil && len(list) < limit && searched < holdsSearched; h = h.next {
		searched++
		if x.groups.of[h.value.key] != nil {
			list = append(list, x.Info(h.value.key))
		}
	}
	return list
}
