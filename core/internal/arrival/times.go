package arrival

import (
	"slices"
	"sort"

	"github.com/understudy-mq/understudy/core/internal/codec"
)

const (
	periodMillis = 100 // messages that arrive within this period share one record
	rangesMax    = 256
)

// period is a range of consecutive messages that ends with number Last, with the arrival times of
// its first and its last message.
type period struct {
	Last        uint64
	From, Until int64
}

// Times holds the arrival times of consecutive ranges of messages. Older ranges are merged, so
// the estimate for a message gets less exact with its age.
type Times []period

// Code encodes or decodes the times.
func (a *Times) Code(c *codec.Coder) {
	for i := range codec.Len(c, a) {
		x := &(*a)[i]
		c.U64(&x.Last)
		c.I64(&x.From)
		c.I64(&x.Until)
	}
}

// Note records that the messages up to number last have arrived, and reports whether any is new.
func (a *Times) Note(last uint64, now int64) bool {
	n := len(*a)
	switch {
	case n > 0 && (*a)[n-1].Last >= last:
		return false
	case n > 0 && now < (*a)[n-1].From+periodMillis:
		(*a)[n-1].Last, (*a)[n-1].Until = last, now
		return true
	case n >= rangesMax:
		a.merge(now)
	}
	*a = append(*a, period{last, now, now})
	return true
}

// merge joins the two adjacent ranges of messages that span the least time in proportion to their
// age.
func (a *Times) merge(now int64) {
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

// StampOf estimates when a message arrived.
func (a Times) StampOf(number uint64) int64 {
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
