package pull

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// The message ages, in milliseconds, that decide when a message may be pulled to another fragment.
const (
	// graceMillis is how long a message is left to the consumers of its own fragment.
	graceMillis = 200
	// reservedMillis is how long a pulled message is left to the consumers that it was pulled for.
	reservedMillis = 1000
	// olderMillis is how much older than a fragment's own backlog another fragment's message must be,
	// to be pulled ahead of that backlog.
	olderMillis = 1000
)

// source lists the messages that can be pulled from one fragment.
type source struct {
	group uint64
	now   int64 // the cluster time of the fragment's group, in Unix ms
	core.Supply
}

// candidate is a queue in another fragment from which messages could be pulled.
type candidate struct {
	*source
	*core.Stock
}

// byQueue groups the queues of several source fragments by queue name.
func byQueue(sources []*source) map[string][]candidate {
	index := map[string][]candidate{}
	for _, s := range sources {
		for i := range s.Stocks {
			x := &s.Stocks[i]
			index[x.Name] = append(index[x.Name], candidate{s, x})
		}
	}
	return index
}

// plan decides what to pull from each group. coming counts the messages that are on their way, by
// the destination's queue id.
func plan(demands []core.Demand, stocks map[string][]candidate, coming map[uint32]int) map[uint64][]entry.Want {
	wants := map[uint64][]entry.Want{}
	for _, d := range demands {
		list, taken := stocks[d.Name], coming[d.Queue]
		slices.SortStableFunc(list, func(a, b candidate) int {
			x, y := a.first(), b.first()
			return cmp.Or(cmp.Compare(y.Rank, x.Rank), cmp.Compare(min(b.Stranded, 1), min(a.Stranded, 1)), cmp.Compare(x.Since, y.Since))
		})
		for _, c := range list {
			if c.Created != d.Created { // the queue is being deleted and declared again
				continue
			}
			n := min(d.Room-taken, c.overtaking(d.Head))
			again := false
			if d.Credit > 0 {
				n, again = min(d.Credit-taken, c.spare()), c.overdue()
			}
			n = max(n, min(d.Spare-taken, c.urgent(d)))
			if n = min(n, core.PullMessagesMax); n > 0 {
				wants[c.group] = append(wants[c.group], entry.Want{Origin: c.Queue, Destination: d.Queue, Count: uint32(n), Again: again})
				taken += n
			}
		}
	}
	return wants
}

// overdue reports whether a message that was pulled into the other fragment has waited too long for
// the consumers there.
func (c candidate) overdue() bool { return c.Reserved > 0 && c.now-c.ReservedSince >= reservedMillis }

// neglected reports whether the source queue has ready messages, and either has no consumers or has
// kept the messages for graceMillis.
func (c candidate) neglected() bool {
	return c.Ready > 0 && (!c.Served || c.now-c.Since >= graceMillis)
}

// first describes the message that an idle consumer would get first from this queue of another
// fragment.
func (c candidate) first() core.Head {
	if c.overdue() {
		return core.Head{Rank: c.Rank, Since: c.ReservedSince}
	}
	return c.Head
}

// spare returns how many messages an idle consumer may pull from this queue of another fragment.
func (c candidate) spare() int {
	switch {
	case c.overdue() && c.neglected():
		return c.Reserved + c.Ready
	case c.overdue():
		return c.Reserved
	case c.neglected():
		return c.Ready
	}
	return 0
}

// overtaking returns how many messages may be pulled ahead of the receiving fragment's backlog. The
// parameter ours is that backlog's first message.
func (c candidate) overtaking(ours core.Head) int {
	if c.neglected() && (c.Rank > ours.Rank || (c.Rank == ours.Rank && c.Since <= ours.Since-olderMillis)) {
		return c.Top
	}
	return 0
}

// urgent returns how many messages an unfragmented queue would deliver before the receiving
// fragment's backlog, although no consumer can take them where they are. They are pulled ahead of
// the credit, because deliveries do not wait for a pull.
func (c candidate) urgent(d core.Demand) int {
	switch {
	case c.Served, d.Backlog && c.Rank < d.Rank:
		return 0
	case d.Backlog && c.Rank > d.Rank:
		return c.Top
	}
	return c.Stranded
}
