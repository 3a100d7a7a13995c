package management

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	sampleEvery = 5 * time.Second
	readyPoll   = 100 * time.Millisecond
	sampleShare = 20      // after a sampling pass, wait at least this many times its duration
	samplesMax  = 121     // samples per subject: ten minutes
	samplesAll  = 500_000 // samples of all subjects together, about 100 bytes each
)

// meter keeps periodic samples of counters, so that the first request already gets rates. Each
// sampling pass reads all subjects (vhosts, queues and exchanges), but stores a sample only if a
// value has changed. A subject whose values have always been 0 has no samples.
type meter struct {
	mu     sync.Mutex
	passes []int64 // when samples were taken, Unix ms, the oldest first
	done   int64   // the time of the last complete pass
	series map[subject]*series
}

// subject identifies a sampled vhost, queue or exchange in one group.
type subject struct {
	kind, vhost, name string
	group             uint64
}

type series struct {
	at     []int64  // the times of the samples, in Unix ms
	values []uint64 // the values of all samples, concatenated in the order of at
	seen   int64    // the time of the last pass in which the subject existed
	cut    bool     // older samples were dropped, so values before at[0] are unknown rather than 0
}

// width returns the number of values in one sample.
func (s *series) width() int { return len(s.values) / len(s.at) }

// by returns the values of the last sample at or before a time, or nil if there is none.
func (s *series) by(at int64) []uint64 {
	i, there := slices.BinarySearch(s.at, at)
	if !there {
		i--
	}
	if i < 0 {
		return nil
	}
	return s.values[i*s.width() : (i+1)*s.width()]
}

// count is the current value of a named counter or gauge.
type count struct {
	name  string
	value uint64
	gauge bool
}

// begin starts a sampling pass. end finishes it, and drops the vhosts, queues and exchanges that
// the pass did not see.
func (m *meter) begin(now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.passes = append(m.passes[max(0, len(m.passes)-samplesMax+1):], now)
}

func (m *meter) end(now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done = now
	maps.DeleteFunc(m.series, func(_ subject, s *series) bool { return s.seen < now })
}

// note stores a sample of the counters of a vhost, queue or exchange, unless its values are
// unchanged.
func (m *meter) note(now int64, whose subject, counts []count) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.series[whose]
	if s == nil {
		if !slices.ContainsFunc(counts, func(c count) bool { return c.value > 0 }) {
			return
		}
		s = &series{}
		m.series[whose] = s
	}
	s.seen = now
	if len(s.at) > 0 && slices.EqualFunc(s.by(now), counts, func(was uint64, c count) bool { return was == c.value }) {
		return
	}
	if limit := max(2, min(samplesMax, samplesAll/len(m.series))); len(s.at) >= limit {
		gone := len(s.at) - limit + 1
		s.at = slices.Delete(s.at, 0, gone)
		s.values = slices.Delete(s.values, 0, gone*len(counts))
		s.cut = true
	}
	s.at = append(s.at, now)
	for _, c := range counts {
		s.values = append(s.values, c.value)
	}
}

// sum adds up one counter of several vhosts, queues or exchanges, as sampled at a time. value is
// the counter's index within a sample.
func (m *meter) sum(whose []subject, at int64, value int) (sum uint64) {
	for _, x := range whose {
		if s := m.series[x]; s != nil {
			if values := s.by(at); values != nil {
				sum += values[value]
			}
		}
	}
	return sum
}

// rate returns the change of the counter c per second since the samples of the time base. The
// caller holds the lock.
func (m *meter) rate(now, base int64, whose []subject, value int, c count) float64 {
	then := m.sum(whose, base, value)
	if base == 0 || !c.gauge && c.value < then {
		return 0
	}
	return (float64(c.value) - float64(then)) * 1000 / float64(now-base)
}

// rateOf returns a counter's change per second. Unlike rate, it takes the lock itself.
func (m *meter) rateOf(now, base int64, whose []subject, value int, c count) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rate(now, base, whose, value, c)
}

func (m *meter) baseAt(now int64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.base(now)
}

// growthMillis are the ages of the two samples with which grows compares a queue's length.
var growthMillis = [2]int64{15_000, 30_000}

// grows reports whether a queue's length has risen in both halves of the last 30 seconds.
func (m *meter) grows(now int64, whose subject, value uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.series[whose]
	if s == nil {
		return false
	}
	for _, ago := range growthMillis {
		then := s.by(now - ago)
		if then == nil { // no sample is that old, so use the oldest
			then = s.values
		}
		if then[0] >= value {
			return false
		}
		value = then[0]
	}
	return true
}

// base returns the time from which rates are measured: the latest sampling pass that is at least
// sampleEvery old, or 0 if there is none.
func (m *meter) base(now int64) int64 {
	for _, at := range slices.Backward(m.passes) {
		if now-at >= sampleEvery.Milliseconds() {
			return at
		}
	}
	return 0
}

// interpolate estimates a summed counter at a time between two sampling passes. Passes are not
// evenly spaced, so taking the last one before each time would count one interval as empty and the
// next one twice.
func (m *meter) interpolate(whose []subject, at int64, value int) uint64 {
	i, exact := slices.BinarySearch(m.passes, at)
	if exact || i == 0 || i == len(m.passes) { // at is outside the passes only if the clock was set back
		return m.sum(whose, at, value)
	}
	from, to := m.passes[i-1], m.passes[i]
	before := float64(m.sum(whose, from, value))
	after := float64(m.sum(whose, to, value))
	return uint64(math.Round(before + (after-before)*float64(at-from)/float64(to-from)))
}

// oldest returns the time from which the counters of all the given vhosts, queues or exchanges are
// known.
func (m *meter) oldest(whose []subject) int64 {
	at := m.passes[0]
	for _, x := range whose {
		if s := m.series[x]; s != nil && s.cut {
			at = max(at, s.at[0])
		}
	}
	return at
}

// samples returns a counter's known samples within the requested time range, newest first.
func (m *meter) samples(now int64, span api.Range, whose []subject, value int) (list []api.Sample) {
	if span.Step == 0 || len(m.passes) == 0 {
		return nil
	}
	step := span.Step.Milliseconds()
	last := min(now, m.done) / step * step
	first := max(last-span.Age.Milliseconds(), m.oldest(whose))
	for at := last; at >= first; at -= step {
		list = append(list, api.Sample{Sample: m.interpolate(whose, at, value), Timestamp: at})
	}
	return list
}

// sampleQueues takes samples until ctx is done. It starts once the node is ready: before that the
// queues are still being replayed, which would look like empty queues and a burst of traffic.
func (c *Cluster) sampleQueues(ctx context.Context) {
	for started := false; ; {
		began, wait := time.Now(), readyPoll
		if started = started || c.o.Node.Ready() == nil; started {
			c.sample(began)
			wait = max(time.Until(began.Truncate(sampleEvery).Add(sampleEvery)), sampleShare*time.Since(began))
		}
		if !task.Sleep(ctx, wait) {
			return
		}
	}
}

// sample samples the vhosts of this node's replicas.
func (c *Cluster) sample(now time.Time) {
	stamp, p := now.UnixMilli(), newPace()
	c.rates.begin(stamp)
	for _, vhost := range c.VhostNames() {
		for _, f := range c.fragments(vhost) {
			f.sampleVhost(stamp, p, vhost)
		}
	}
	c.rates.end(stamp)
}

func (c *Cluster) sampleVhost(stamp int64, p *pace, vhost string) {
	var v core.VhostInfo
	var all core.Counters
	home, ok := c.o.Node.VhostHome(vhost)
	group := c.groupOf(home.Group)
	if p.pauseIfDue(); !ok || !c.groups.View(group, func(m *core.Machine) {
		v, _ = m.Vhost(vhost)
		all = countersOf(m, vhost)
	}) {
		return
	}
	c.rates.note(stamp, subject{"vhost", vhost, "", group},
		slices.Concat(totalCounts(v.Ready, v.Unacknowledged), vhostCounts(&all), churnCounts(&all)))
	each(c, p, vhost, listQueues, vhost, rowsAtOnce, func(part []core.QueueInfo) {
		for _, q := range part {
			counts := queueCounts(&q.Counters)
			c.rates.note(stamp, subject{"queue", vhost, q.Name, group},
				append(totalCounts(uint64(q.Ready), uint64(q.Unacknowledged)), counts[:]...))
		}
	})
	for _, x := range c.exchanges(p, vhost) {
		c.rates.note(stamp, subject{"exchange", vhost, x.Name, group}, exchangeCounts(&x.Counters))
	}
}

func exchangeCounts(c *core.ExchangeCounters) []count {
	return []count{{name: "publish_in", value: c.In}, {name: "publish_out", value: c.Out}}
}

func queueCounts(c *core.QueueCounters) [9]count { // an array avoids an allocation for each queue
	return [...]count{
		{name: "publish", value: c.Published}, {name: "deliver", value: c.Delivered}, {name: "deliver_no_ack", value: c.DeliveredNoAck},
		{name: "get", value: c.Got}, {name: "get_no_ack", value: c.GotNoAck}, {name: "get_empty", value: c.GotEmpty},
		{name: "deliver_get", value: c.Delivered + c.DeliveredNoAck + c.Got + c.GotNoAck},
		{name: "redeliver", value: c.Redelivered}, {name: "ack", value: c.Acknowledged},
	}
}

func vhostCounts(c *core.Counters) []count {
	queue := core.QueueCounters{
		Published: c.Published, Delivered: c.Delivered, DeliveredNoAck: c.DeliveredNoAck, Redelivered: c.Redelivered, Got: c.Got,
		GotNoAck: c.GotNoAck, GotEmpty: c.GotEmpty, Acknowledged: c.Acknowledged,
	}
	counts := queueCounts(&queue)
	return append(counts[:], count{name: "confirm", value: c.Confirmed}, count{name: "return_unroutable", value: c.Returned},
		count{name: "drop_unroutable", value: c.Dropped})
}

func totalCounts(ready, unacknowledged uint64) []count {
	return []count{
		{name: "messages", value: ready + unacknowledged, gauge: true}, {name: "messages_ready", value: ready, gauge: true},
		{name: "messages_unacknowledged", value: unacknowledged, gauge: true},
	}
}

func churnCounts(c *core.Counters) []count {
	return []count{
		{name: "channel_created", value: c.ChannelsOpened}, {name: "channel_closed", value: c.ChannelsClosed},
		{name: "connection_created", value: c.SessionsOpened}, {name: "connection_closed", value: c.SessionsClosed},
		{name: "queue_declared", value: c.QueuesDeclared}, {name: "queue_created", value: c.QueuesCreated},
		{name: "queue_deleted", value: c.QueuesDeleted},
	}
}

// A vhost's sample is a list of values. These are the indexes at which its message totals
// (totalCounts) and its traffic counters (vhostCounts) end.
const (
	afterTotals = 3
	afterVhost  = afterTotals + 12
)
