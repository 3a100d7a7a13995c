package management

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
)

// longUnacked is how long a delivery has waited for its settlement that waits for long.
var longUnacked = time.Minute // but for tests

// numbered is a queue with what its numbers are compared with.
type numbered struct {
	core.QueueInfo
	rates *meter
	group uint64
	now   int64
	base  int64 // the pass that rates go back to
}

// rate is that of what a queue's sample has at a place.
func (q *numbered) rate(at int, c count) float64 {
	return q.rates.rateOf(q.now, q.base, []subject{{"queue", q.Vhost, q.Name, q.group}}, at, c)
}

// passed is the rate of a counter of queueCounts.
func passed(name string) func(*numbered) float64 {
	counts := queueCounts(&core.QueueCounters{})
	at := slices.IndexFunc(counts[:], func(c count) bool { return c.name == name })
	return func(q *numbered) float64 { return q.rate(afterTotals+at, queueCounts(&q.Counters)[at]) }
}

// queueOrders are the numbers of api.QueueOrders.
var queueOrders = map[string]func(*numbered) float64{
	"messages":                func(q *numbered) float64 { return float64(q.Ready + q.Unacknowledged + q.Waiting) },
	"messages_ready":          func(q *numbered) float64 { return float64(q.Ready) },
	"messages_unacknowledged": func(q *numbered) float64 { return float64(q.Unacknowledged) },
	"consumers":               func(q *numbered) float64 { return float64(q.Consumers) },
	"memory":                  func(q *numbered) float64 { return float64(q.MemoryBytes) },
	"message_bytes":           func(q *numbered) float64 { return float64(q.ReadyBytes + q.UnacknowledgedBytes) },
	"messages_details.rate": func(q *numbered) float64 {
		return q.rate(0, totalCounts(uint64(q.Ready), uint64(q.Unacknowledged))[0])
	},
	"message_stats.publish_details.rate":     passed("publish"),
	"message_stats.deliver_get_details.rate": passed("deliver_get"),
	"message_stats.ack_details.rate":         passed("ack"),
}

// queueFilters are those of api.QueueFilters. A stream keeps what is read: it may grow, and have no
// reader.
var queueFilters = map[string]func(*numbered) bool{
	api.OnlyUnconsumed:  func(q *numbered) bool { return q.Ready > 0 && q.Consumers == 0 && q.Stream == nil },
	api.OnlyDeadLetters: func(q *numbered) bool { return q.LetterNext },
	api.OnlyUnackedLong: func(*numbered) bool { return true }, // see Cluster.numbers
	api.OnlyGrowing: func(q *numbered) bool {
		return q.Stream == nil && q.rates.grows(q.now, subject{"queue", q.Vhost, q.Name, q.group}, uint64(q.Ready+q.Unacknowledged))
	},
}

// pickedQueue is a queue with what it is sorted by.
type pickedQueue struct {
	api.QueueRef
	number float64
}

// PickQueues answers the first queues of those that p keeps, in its order, and counts those that it
// keeps and all. It reads numbers, and names alone where these will do; rows are another matter.
func (c *Cluster) PickQueues(p api.QueuePick) (refs []api.QueueRef, kept, all int) {
	first := best[pickedQueue]{limit: p.Max, compare: queueOrder(p)}
	take := func(vhost string, q numberedQueue) {
		all++
		if q.Kept && p.Match(q.Name) {
			kept++
			first.add(pickedQueue{api.QueueRef{Name: q.Name, Vhost: vhost}, q.Number})
		}
	}
	pace := newPace()
	for _, vhost := range p.Vhosts {
		if len(p.Only) == 0 && queueOrders[p.By] == nil {
			for _, name := range c.queueNames(pace, vhost) {
				take(vhost, numberedQueue{Name: name, Kept: true})
			}
			continue
		}
		c.numbers(pace, vhost, p, func(q numberedQueue) { take(vhost, q) })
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
func (c *Cluster) numbers(pace *pace, vhost string, p api.QueuePick, visit func(numberedQueue)) {
	var late map[string]bool // queues with deliveries that wait for long
	if slices.Contains(p.Only, api.OnlyUnackedLong) {
		late = map[string]bool{}
		c.deliveries(pace, vhost, core.Held{Before: time.Now().Add(-longUnacked).UnixMilli()}, func(x core.DeliveryInfo) {
			late[x.Queue] = true
		})
	}
	take := func(part []numberedQueue) {
		for _, q := range part {
			q.Kept = q.Kept && (late == nil || late[q.Name])
			visit(q)
		}
	}
	if x := (numbersRequest{vhost, p.By, p.Only}); len(c.fragments(vhost)) > 1 {
		take(c.fragmentNumbers(pace, x))
	} else {
		each(c, pace, vhost, listQueueNumbers, x, rowsAtOnce, take)
	}
}

var listQueueNumbers = groups.NewServedListing[numbersRequest, numberedQueue]("queue-numbers")

// numbersRequest has the fields of api.QueuePick that a replica evaluates.
type numbersRequest struct {
	Vhost, By string
	Only      []string
}

type numberedQueue struct {
	Name   string
	Kept   bool    // by the filters
	Number float64 // that it is sorted by
}

func (c *Cluster) readQueueNumbers(r *groups.Replica, x numbersRequest, at *core.Place, limit int) ([]numberedQueue, error) {
	var part []core.QueueInfo
	err := c.view(r, func(m *core.Machine) { part = m.Queues(x.Vhost, at, limit) })
	rows := make([]numberedQueue, len(part))
	now := time.Now().UnixMilli()
	q := numbered{rates: &c.rates, group: r.ID, now: now, base: c.rates.baseAt(now)}
	dropped := func(only string) bool { return queueFilters[only] != nil && !queueFilters[only](&q) }
	for i := range part {
		q.QueueInfo = part[i]
		rows[i] = numberedQueue{Name: q.Name, Kept: !slices.ContainsFunc(x.Only, dropped)}
		if number := queueOrders[x.By]; number != nil && rows[i].Kept {
			rows[i].Number = number(&q)
		}
	}
	return rows, err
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
