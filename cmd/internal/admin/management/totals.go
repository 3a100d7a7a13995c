package management

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/limits"
)

var vhostTotals = groups.NewServedQuery[totalsRequest, []totals]("vhost-totals")

type totalsRequest struct {
	IDs   map[string]bool // the ids of the vhosts to include
	Name  string          // if there is only one, its registered name
	Spans api.Ranges
	Each  bool // a row for each vhost, instead of their sum
}

// totals are the numbers of one vhost, or the sum of several.
type totals struct {
	ID                           string // the vhost's id; meaningless in a sum
	Queues, Exchanges, Consumers int
	Retained                     int
	RetainedBytes                int64
	StoredBytes                  uint64
	Limits                       map[string]int64 // only with totalsRequest.Each
	Depths, Passed, Churn        []rates.Trend    // the trends of rates.TotalCounts, rates.VhostCounts and rates.ChurnCounts
	Waiting                      string           // see api.Vhost.Waiting
}

var errStalled = errors.New("the replica is stalled")

func (c *Cluster) readVhostTotals(r *groups.Replica, x totalsRequest) (rows []totals, err error) {
	type counted struct {
		core.VhostInfo
		counters core.Counters
		limits   map[string]int64
	}
	list := make([]counted, 0, len(x.IDs))
	if !c.groups.TryView(r.ID, func(m *core.View) {
		add := func(v core.VhostInfo) {
			if !x.IDs[v.ID] {
				return
			}
			row := counted{VhostInfo: v, counters: countersOf(m, v.Name)}
			if x.Each && v.Fragment == 0 {
				row.limits = limitsIn(m, v.Name)
			}
			list = append(list, row)
		}
		if v, _ := m.Vhost(x.Name); x.IDs[v.ID] { // a restored vhost may still have another name here
			add(v)
		} else {
			m.EachVhost(add)
		}
	}) {
		return nil, errStalled
	}
	now, size := time.Now(), max(len(list), 1)
	if x.Each {
		size = 1
	}
	for part := range slices.Chunk(list, size) {
		row := totals{ID: part[0].ID, Limits: shownLimits(part[0].limits), Waiting: vhostWaiting(&part[0].VhostInfo)}
		var whose []rates.Subject
		var ready, unacknowledged uint64
		var sum core.Counters
		for _, v := range part {
			if v.Fragment > 0 { // queues and exchanges are counted only in the first fragment
				v.Queues = 0
				v.Exchanges = 0
			}
			row.Queues += v.Queues
			row.Exchanges += v.Exchanges
			row.Consumers += v.Consumers
			row.Retained += v.Retained
			row.RetainedBytes += v.RetainedBytes
			row.StoredBytes += v.StoredBytes
			whose = append(whose, rates.Vhost(r.ID, v.Name))
			ready += v.Ready
			unacknowledged += v.Unacknowledged
			sum.Add(&v.counters)
		}
		row.Depths = c.meter.Trends(now, x.Spans.Lengths, whose, 0, rates.TotalCounts(ready, unacknowledged))
		row.Passed = c.meter.Trends(now, x.Spans.Rates, whose, rates.AfterTotals, rates.VhostCounts(&sum))
		if !x.Each { // a vhost's row has none
			row.Churn = c.meter.Trends(now, x.Spans.Rates, whose, rates.AfterVhost, rates.ChurnCounts(&sum))
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// countersOf adds up a vhost's counters of all nodes.
func countersOf(m *core.View, vhost string) (sum core.Counters) {
	list, _ := m.Counters(vhost)
	for i := range list {
		sum.Add(&list[i])
	}
	return sum
}

// totalsOf returns the totals of vhosts, with one request per node. A vhost whose group does not
// respond is omitted; see Unread.
func (c *Cluster) totalsOf(vhosts []string, x totalsRequest) []totals {
	c = c.scoped(context.Background())
	x.IDs = make(map[string]bool, len(vhosts))
	if len(vhosts) == 1 {
		x.Name = vhosts[0]
	}
	byGroup := map[uint64][]string{}
	for _, name := range vhosts {
		if v, ok := c.accounts.Vhost(name); ok {
			for _, group := range v.Groups() {
				x.IDs[v.ID] = true
				byGroup[group] = append(byGroup[group], name)
			}
		}
	}
	c.request.mu.Lock()
	failed := maps.Clone(c.request.down)
	c.request.mu.Unlock()
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(byGroup)), func(id uint64) bool { return failed[id] != nil })
	answers, unanswered := vhostTotals.AskEach(c.request.ctx, c.groups, ids, x)
	maps.Copy(failed, unanswered)
	for id, err := range failed {
		for _, name := range byGroup[id] {
			c.miss(name, id, err)
		}
	}
	var rows []totals
	for _, id := range ids {
		rows = append(rows, answers[id]...)
	}
	return rows
}

func (c *Cluster) sumOf(vhosts []string, spans api.Ranges) (sum totals) {
	for _, x := range c.totalsOf(vhosts, totalsRequest{Spans: spans}) {
		sum.add(&x)
	}
	return sum
}

// vhostWaiting describes the limit because of which a vhost's commands wait, or returns "".
func vhostWaiting(v *core.VhostInfo) string {
	return cmp.Or(limits.Teardown.ReasonIf(v.TearingDown), limits.VhostShare.ReasonIf(v.Backlogged))
}

func (t *totals) add(x *totals) {
	t.Waiting = cmp.Or(t.Waiting, x.Waiting)
	t.Queues += x.Queues
	t.Exchanges += x.Exchanges
	t.Consumers += x.Consumers
	t.Retained += x.Retained
	t.RetainedBytes += x.RetainedBytes
	t.StoredBytes += x.StoredBytes
	if len(x.Limits) > 0 {
		t.Limits = x.Limits
	}
	t.Depths = rates.AddTrends(t.Depths, x.Depths)
	t.Passed = rates.AddTrends(t.Passed, x.Passed)
	t.Churn = rates.AddTrends(t.Churn, x.Churn)
}

// ObjectTotals counts the objects of some vhosts, without connections and channels.
func (c *Cluster) ObjectTotals(vhosts []string) api.ObjectTotals {
	sum := c.sumOf(vhosts, api.Ranges{})
	return api.ObjectTotals{Queues: sum.Queues, Exchanges: sum.Exchanges, Consumers: sum.Consumers, RetainedMessages: sum.Retained}
}

// Totals returns the numbers of messages in some vhosts.
func (c *Cluster) Totals(vhosts []string, spans api.Ranges) map[string]any {
	sum := c.sumOf(vhosts, api.Ranges{Lengths: spans.Lengths})
	counts := rates.TotalCounts(sum.messages())
	out := rates.Stats(time.Now(), spans.Lengths, counts, sum.Depths)
	for _, c := range counts {
		out[c.Name] = c.Value
	}
	return out
}

// Traffic returns the counters of some vhosts. Each replica counts from its own start.
func (c *Cluster) Traffic(vhosts []string, spans api.Ranges) api.Traffic {
	sum, now := c.sumOf(vhosts, api.Ranges{Rates: spans.Rates}), time.Now()
	return api.Traffic{
		MessageStats: sum.messageStats(now, spans.Rates),
		ChurnRates:   rates.Stats(now, spans.Rates, rates.ChurnCounts(&core.Counters{}), sum.Churn),
	}
}

func (t *totals) messages() (ready, unacknowledged uint64) {
	if len(t.Depths) < rates.AfterTotals {
		return 0, 0
	}
	return t.Depths[1].Value, t.Depths[2].Value
}

func (t *totals) messageStats(now time.Time, span api.Range) map[string]any {
	return rates.Stats(now, span, rates.VhostCounts(&core.Counters{}), t.Passed)
}
