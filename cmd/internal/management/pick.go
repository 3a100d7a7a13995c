package management

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// longUnacked is how long a delivery has waited for its settlement that waits for long.
var longUnacked = time.Minute // but for tests

// numbered is a queue with what its numbers are compared with.
type numbered struct {
	core.QueueInfo
	rates *meter
	now   int64
	base  int64           // the pass that rates go back to
	late  map[string]bool // queues with deliveries that wait for long
}

// rate is that of what a queue's sample has at a place.
func (q *numbered) rate(at int, c count) float64 {
	return q.rates.rateOf(q.now, q.base, []subject{{"queue", q.Vhost, q.Name}}, at, c)
}

// passed is the rate of a counter of queueCounts.
func passed(name string) func(*numbered) float64 {
	counts := queueCounts(&core.QueueCounters{})
	at := slices.IndexFunc(counts[:], func(c count) bool { return c.name == name })
	return func(q *numbered) float64 { return q.rate(afterTotals+at, queueCounts(&q.Counters)[at]) }
}

// queueOrders are the numbers of api.QueueOrders.
var queueOrders = map[string]func(*numbered) float64{
	"messages":                               func(q *numbered) float64 { return float64(q.Ready + q.Unacknowledged + q.Waiting) },
	"messages_ready":                         func(q *numbered) float64 { return float64(q.Ready) },
	"messages_unacknowledged":                func(q *numbered) float64 { return float64(q.Unacknowledged) },
	"consumers":                              func(q *numbered) float64 { return float64(q.Consumers) },
	"memory":                                 func(q *numbered) float64 { return float64(q.MemoryBytes) },
	"message_bytes":                          func(q *numbered) float64 { return float64(q.ReadyBytes + q.UnacknowledgedBytes) },
	"messages_details.rate":                  func(q *numbered) float64 { return q.rate(0, totalCounts(uint64(q.Ready), uint64(q.Unacknowledged))[0]) },
	"message_stats.publish_details.rate":     passed("publish"),
	"message_stats.deliver_get_details.rate": passed("deliver_get"),
	"message_stats.ack_details.rate":         passed("ack"),
}

// queueFilters are those of api.QueueFilters. A stream keeps what is read: it may grow, and have no reader.
var queueFilters = map[string]func(*numbered) bool{
	api.OnlyUnconsumed:  func(q *numbered) bool { return q.Ready > 0 && q.Consumers == 0 && q.Stream == nil },
	api.OnlyDeadLetters: func(q *numbered) bool { return q.LetterNext },
	api.OnlyUnackedLong: func(q *numbered) bool { return q.late[q.Name] },
	api.OnlyGrowing: func(q *numbered) bool {
		return q.Stream == nil && q.rates.grows(q.now, subject{"queue", q.Vhost, q.Name}, uint64(q.Ready+q.Unacknowledged))
	},
}

// pickedQueue is a queue with what it is sorted by.
type pickedQueue struct {
	api.QueueRef
	number float64
}

// PickQueues answers the first queues of those that p keeps, in its order, and counts those that it keeps and all. It reads numbers, and
// names alone where these will do; rows are another matter.
func (c *Cluster) PickQueues(p api.QueuePick) (refs []api.QueueRef, kept, all int) {
	first := best[pickedQueue]{limit: p.Max, compare: queueOrder(p)}
	take := func(vhost, name string, q *numbered) {
		all++
		if !p.Match(name) {
			return
		}
		x := pickedQueue{QueueRef: api.QueueRef{Name: name, Vhost: vhost}}
		if q != nil {
			for _, only := range p.Only {
				if !queueFilters[only](q) {
					return
				}
			}
			if number := queueOrders[p.By]; number != nil {
				x.number = number(q)
			}
		}
		kept++
		first.add(x)
	}
	pace := newPace()
	for _, vhost := range p.Vhosts {
		if len(p.Only) == 0 && queueOrders[p.By] == nil {
			for _, name := range c.queueNames(pace, vhost) {
				take(vhost, name, nil)
			}
			continue
		}
		c.numbers(pace, vhost, p, func(q *numbered) { take(vhost, q.Name, q) })
	}
	seen := map[api.QueueRef]bool{} // a queue may have gone and come back meanwhile
	for _, x := range first.sorted() {
		if !seen[x.QueueRef] {
			seen[x.QueueRef] = true
			refs = append(refs, x.QueueRef)
		}
	}
	return refs, kept, all
}

// numbers visits a vhost's queues, the oldest first.
func (c *Cluster) numbers(pace *pace, vhost string, p api.QueuePick, visit func(*numbered)) {
	home, ok := c.accounts.Vhost(vhost)
	if !ok {
		return
	}
	now := time.Now()
	q := numbered{rates: &c.rates, now: now.UnixMilli(), base: c.rates.baseAt(now.UnixMilli())}
	if slices.Contains(p.Only, api.OnlyUnackedLong) {
		q.late = map[string]bool{}
		c.deliveries(pace, vhost, core.Held{Before: now.Add(-longUnacked).UnixMilli()}, func(x core.DeliveryInfo) { q.late[x.Queue] = true })
	}
	for at := (core.Place{}); !at.Ended(); {
		var part []core.QueueInfo
		if !c.look(pace, home.Group, func(m *core.Machine) { part = m.Queues(vhost, &at, rowsAtOnce) }) {
			break
		}
		for i := range part {
			q.QueueInfo = part[i]
			visit(&q)
		}
	}
}

// queueOrder is the order that p asks for; equal ones come by vhost and name.
func queueOrder(p api.QueuePick) func(a, b pickedQueue) int {
	turn := 1
	if p.Reverse {
		turn = -1
	}
	byName := func(a, b pickedQueue) int {
		return cmp.Or(strings.Compare(a.Vhost, b.Vhost), strings.Compare(a.Name, b.Name))
	}
	switch p.By {
	case "":
		return func(a, b pickedQueue) int { return turn * byName(a, b) }
	case "name":
		return func(a, b pickedQueue) int { return cmp.Or(turn*strings.Compare(a.Name, b.Name), byName(a, b)) }
	case "vhost":
		return func(a, b pickedQueue) int { return cmp.Or(turn*strings.Compare(a.Vhost, b.Vhost), byName(a, b)) }
	}
	return func(a, b pickedQueue) int {
		if a.number != b.number {
			return turn * cmp.Compare(a.number, b.number)
		}
		return byName(a, b)
	}
}
