package core

import (
	"slices"
	"sort"
)

// A queue does not record when a message arrived. A fragment estimates that from the message's
// number, so that pulls can compare the ages of messages.

const (
	arrivalMillis = 100 // messages that arrive within this period share one record
	arrivalsKept  = 256
)

// arrival is a range of consecutive messages that ends with number Last, with the arrival times of
// its first and its last message.
type arrival struct {
	Last        uint64
	From, Until int64
}

// arrivals holds the arrival times of consecutive ranges of messages. Older ranges are merged, so
// the estimate for a message gets less exact with its age.
type arrivals []arrival

func (a *arrivals) code(c *rowCoder) {
	n := uint64(len(*a))
	c.count(&n)
	if !c.encoding && n > 0 {
		*a = make(arrivals, n)
	}
	for i := range *a {
		x := &(*a)[i]
		c.u64(&x.Last)
		c.i64(&x.From)
		c.i64(&x.Until)
	}
}

// note records that the messages up to number last have arrived, and reports whether any is new.
func (a *arrivals) note(last uint64, now int64) bool {
	n := len(*a)
	switch {
	case n > 0 && (*a)[n-1].Last >= last:
		return false
	case n > 0 && now < (*a)[n-1].From+arrivalMillis:
		(*a)[n-1].Last, (*a)[n-1].Until = last, now
		return true
	case n >= arrivalsKept:
		a.merge(now)
	}
	*a = append(*a, arrival{last, now, now})
	return true
}

// merge joins the two adjacent ranges of messages that span the least time in proportion to their
// age.
func (a *arrivals) merge(now int64) {
	list, best := *a, 1
	cost := func(i int) float64 { return float64(list[i].Until-list[i-1].From) / float64(now-list[i].Until+1) }
	for i := 2; i < len(list); i++ {
		if cost(i) < cost(best) {
			best = i
		}
	}
	list[best].From = list[best-1].From
	*a = slices.Delete(list, best-1, best)
}

// stampOf estimates when a message arrived.
func (a arrivals) stampOf(number uint64) int64 {
	i := sort.Search(len(a), func(i int) bool { return a[i].Last >= number })
	switch i {
	case len(a):
		return 0
	case 0:
		return a[0].From
	}
	x, first := a[i], a[i-1].Last+1
	return x.From + int64(float64(x.Until-x.From)*float64(number-first)/float64(max(x.Last-first, 1)))
}

// noteArrivals records the arrival time of a fragment's new messages, at the end of an entry that
// has changed the fragment.
func (m *Machine) noteArrivals(v *vhost) {
	if p := v.pulls; p.OwnTimes.note(v.Messages, m.header.Stamp) {
		m.changed(p)
	}
}

// arrivedAt estimates when a message entered this fragment.
func (v *vhost) arrivedAt(number uint64) int64 {
	if number < v.pulledBelow {
		return v.pulls.PulledTimes.stampOf(number)
	}
	return v.pulls.OwnTimes.stampOf(number)
}
