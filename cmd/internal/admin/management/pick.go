package management

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/core"
)

// longUnacked is the age from which an unacknowledged delivery matches api.OnlyUnackedLong.
var longUnacked = time.Minute // changed only by tests

// numbered is a queue with the samples from which its rates are computed.
type numbered struct {
	core.QueueInfo
	meter *rates.Meter
	group uint64
	now   int64
	base  int64 // the time of the sample that rates are measured from, in Unix ms
}

// rate returns the rate per second of the counter c. at is the counter's index within each of the
// queue's samples.
func (q *numbered) rate(at int, c rates.Count) float64 {
	return q.meter.Rate(q.now, q.base, []rates.Subject{rates.Queue(q.group, q.Vhost, q.Name)}, at, c)
}

// passed returns a function that computes the rate of the named counter of rates.QueueCounts.
func passed(name string) func(*numbered) float64 {
	counts := rates.QueueCounts(&core.QueueCounters{})
	at := slices.IndexFunc(counts[:], func(c rates.Count) bool { return c.Name == name })
	return func(q *numbered) float64 { return q.rate(rates.AfterTotals+at, rates.QueueCounts(&q.Counters)[at]) }
}

// queueOrders has the function that computes a queue's sort key for each of api.QueueOrders.
var queueOrders = map[string]func(*numbered) float64{
	"messages":                func(q *numbered) float64 { return float64(q.Ready + q.Unacknowledged + q.Waiting) },
	"messages_ready":          func(q *numbered) float64 { return float64(q.Ready) },
	"messages_unacknowledged": func(q *numbered) float64 { return float64(q.Unacknowledged) },
	"consumers":               func(q *numbered) float64 { return float64(q.Consumers) },
	"memory":                  func(q *numbered) float64 { return float64(q.MemoryBytes) },
	"message_bytes":           func(q *numbered) float64 { return float64(q.ReadyBytes + q.UnacknowledgedBytes) },
	"messages_details.rate": func(q *numbered) float64 {
		return q.rate(0, rates.TotalCounts(uint64(q.Ready), uint64(q.Unacknowledged))[0])
	},
	"message_stats.publish_details.rate":     passed("publish"),
	"message_stats.deliver_get_details.rate": passed("deliver_get"),
	"message_stats.ack_details.rate":         passed("ack"),
}

// queueFilters implements api.QueueFilters. Streams never count as unconsumed or growing, because
// they keep messages that were read.
var queueFilters = map[string]func(*numbered) bool{
	api.OnlyUnconsumed:  func(q *numbered) bool { return q.Ready > 0 && q.Consumers == 0 && q.Stream == nil },
	api.OnlyDeadLetters: func(q *numbered) bool { return q.LetterNext },
	api.OnlyUnackedLong: func(*numbered) bool { return true }, // see Cluster.numbers
	api.OnlyGrowing: func(q *numbered) bool {
		return q.Stream == nil && q.meter.Grows(q.now, rates.Queue(q.group, q.Vhost, q.Name), uint64(q.Ready+q.Unacknowledged))
	},
}

// pickedQueue is a queue with its sort key.
type pickedQueue struct {
	api.QueueRef
	number float64
}

// PickQueues returns the first queues that match p, in p's order, with the numbers of matching and
// of all queues. It reads only names and sort keys; QueuesAt builds the rows.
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
	seen := map[api.QueueRef]bool{} // a queue that was redeclared during the scan appears twice
	for _, x := range first.sorted() {
		if !seen[x.QueueRef] {
			seen[x.QueueRef] = true
			refs = append(refs, x.QueueRef)
		}
	}
	return refs, kept, all
}

// numbers visits the sort key and filter result of each queue of a vhost, oldest queue first.
func (c *Cluster) numbers(pace *pace, vhost string, p api.QueuePick, visit func(numberedQueue)) {
	var late map[string]bool // queues with deliveries older than longUnacked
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
	Kept   bool    // the queue passes the filters
	Number float64 // the sort key
}

func (c *Cluster) readQueueNumbers(r *groups.Replica, x numbersRequest, at *core.Place, limit int) ([]numberedQueue, error) {
	var part []core.QueueInfo
	err := c.view(r, func(m *core.View) { part = m.Queues(x.Vhost, at, limit) })
	rows := make([]numberedQueue, len(part))
	now := time.Now().UnixMilli()
	q := numbered{meter: c.meter, group: r.ID, now: now, base: c.meter.BaseAt(now)}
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

// queueOrder returns the comparison for p's sort order. Ties are ordered by vhost and name.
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
