package management

import (
	"context"
	"iter"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

const (
	sampleEvery = 5 * time.Second
	readyPoll   = 100 * time.Millisecond
	sampleShare = 20      // of the time at most one part in so many goes into samples
	samplesMax  = 121     // of one thing: ten minutes
	samplesAll  = 500_000 // that all things share, some 100 bytes each
)

// meter keeps samples of what things have counted, so that rates are there before somebody looks. A sample is kept where something has
// changed; what has never counted anything has none.
type meter struct {
	mu     sync.Mutex
	passes []int64 // when samples were taken, Unix ms, the oldest first
	done   int64   // the last pass that is complete
	series map[subject]*series
}

// subject is what counts: a vhost, or a queue or exchange of it.
type subject struct{ kind, vhost, name string }

type series struct {
	at     []int64  // passes
	values []uint64 // of the first of them, then of the next
	seen   int64    // the last pass that found it
	cut    bool     // older samples were dropped, so values before at[0] are unknown rather than 0
}

// width is how many values a sample has.
func (s *series) width() int { return len(s.values) / len(s.at) }

// by are the values at a time; nil where there were none yet.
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

// count is a counter, or with gauge a number that goes up and down.
type count struct {
	name  string
	value uint64
	gauge bool
}

// begin begins a pass; end ends it, and forgets what it has not found.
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

// note takes a sample.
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
		s.at, s.values = slices.Delete(s.at, 0, gone), slices.Delete(s.values, 0, gone*len(counts))
		s.cut = true
	}
	s.at = append(s.at, now)
	for _, c := range counts {
		s.values = append(s.values, c.value)
	}
}

// sum adds up the values at a time of what counts together.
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

// stats are counters as RabbitMQ lists them: each by its name, with its rate a second and the samples that are asked for. They are the
// values of whose samples from the given one on.
func (m *meter) stats(now time.Time, span api.Range, whose []subject, from int, counts []count) map[string]any {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make(map[string]any, 2*len(counts))
	stamp := now.UnixMilli()
	base := m.base(stamp)
	for i, c := range counts {
		rate := api.Rate{Rate: m.rate(stamp, base, whose, from+i, c)}
		m.samples(&rate, stamp, span, whose, from+i)
		if span.Step > 0 && len(rate.Samples) == 0 { // no step has ended yet, and tools read the first sample
			rate.Samples = []api.Sample{{Sample: c.value, Timestamp: stamp}}
		}
		if len(rate.Samples) == 1 {
			rate.Average, rate.AverageRate = new(float64(rate.Samples[0].Sample)), new(0.0)
		}
		if !c.gauge {
			out[c.name] = c.value
		}
		out[c.name+"_details"] = rate
	}
	return out
}

// rate is that of a counter since the pass that base answers.
func (m *meter) rate(now, base int64, whose []subject, value int, c count) float64 {
	then := m.sum(whose, base, value)
	if base == 0 || !c.gauge && c.value < then {
		return 0
	}
	return (float64(c.value) - float64(then)) * 1000 / float64(now-base)
}

// rateOf is rate for those who do not hold the lock, as baseAt is base.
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

// growthMillis are how long ago a queue had fewer messages that grows, and fewer still.
var growthMillis = [2]int64{15_000, 30_000}

// grows says whether a thing's first number has risen over the last half minute, and still does.
func (m *meter) grows(now int64, whose subject, value uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.series[whose]
	if s == nil {
		return false
	}
	for _, ago := range growthMillis {
		then := s.by(now - ago)
		if then == nil { // it has counted for less than that
			then = s.values
		}
		if then[0] >= value {
			return false
		}
		value = then[0]
	}
	return true
}

// base is the pass that a rate goes back to: the last but those of a moment ago. 0 is none.
func (m *meter) base(now int64) int64 {
	for _, at := range slices.Backward(m.passes) {
		if now-at >= sampleEvery.Milliseconds() {
			return at
		}
	}
	return 0
}

// interpolate returns the sum at a time between two passes. Passes are not evenly spaced, so taking
// the last one before each time would count one interval as empty and the next one twice.
func (m *meter) interpolate(whose []subject, at int64, value int) uint64 {
	i, exact := slices.BinarySearch(m.passes, at)
	if exact || i == 0 || i == len(m.passes) { // the ends only if the clock was set back
		return m.sum(whose, at, value)
	}
	from, to := m.passes[i-1], m.passes[i]
	before, after := float64(m.sum(whose, from, value)), float64(m.sum(whose, to, value))
	return uint64(math.Round(before + (after-before)*float64(at-from)/float64(to-from)))
}

// oldest returns the time from which all the subjects' values are known.
func (m *meter) oldest(whose []subject) int64 {
	at := m.passes[0]
	for _, x := range whose {
		if s := m.series[x]; s != nil && s.cut {
			at = max(at, s.at[0])
		}
	}
	return at
}

// samples adds the samples of a span that are known, newest first.
func (m *meter) samples(to *api.Rate, now int64, span api.Range, whose []subject, value int) {
	if span.Step == 0 || len(m.passes) == 0 {
		return
	}
	step := span.Step.Milliseconds()
	last := min(now, m.done) / step * step
	first := max(last-span.Age.Milliseconds(), m.oldest(whose))
	total := 0.0
	for at := last; at >= first; at -= step {
		sample := api.Sample{Sample: m.interpolate(whose, at, value), Timestamp: at}
		to.Samples = append(to.Samples, sample)
		total += float64(sample.Sample)
	}
	if n := len(to.Samples); n > 1 {
		newest, oldest := to.Samples[0], to.Samples[n-1]
		to.Average = new(total / float64(n))
		to.AverageRate = new((float64(newest.Sample) - float64(oldest.Sample)) * 1000 / float64(newest.Timestamp-oldest.Timestamp))
	}
}

// sampleQueues takes samples until ctx is done. It starts once the node is ready: before that the
// queues are still being replayed, which would look like empty queues and a burst of traffic.
func (c *Cluster) sampleQueues(ctx context.Context) {
	for started := false; ; {
		began, wait := time.Now(), readyPoll
		if started = started || c.o.Ready() == nil; started {
			c.sample(began)
			wait = max(time.Until(began.Truncate(sampleEvery).Add(sampleEvery)), sampleShare*time.Since(began))
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
	}
}

func (c *Cluster) sample(now time.Time) {
	stamp, p := now.UnixMilli(), newPace()
	c.rates.begin(stamp)
	for _, vhost := range c.VhostNames() {
		var ready, unacknowledged uint64
		home, ok := c.o.VhostHome(vhost)
		if !ok {
			continue
		}
		c.look(p, home.Group, func(m *core.Machine) {
			v, _ := m.Vhost(vhost)
			ready, unacknowledged = v.Ready, v.Unacknowledged
		})
		all := c.countersOf([]string{vhost})
		c.rates.note(stamp, subject{"vhost", vhost, ""}, slices.Concat(totalCounts(ready, unacknowledged), vhostCounts(&all), churnCounts(&all)))
		for at := (core.Place{}); !at.Ended(); {
			var part []core.QueueInfo
			if !c.look(p, home.Group, func(m *core.Machine) { part = m.Queues(vhost, &at, rowsAtOnce) }) {
				break
			}
			for _, q := range part {
				counts := queueCounts(&q.Counters)
				c.rates.note(stamp, subject{"queue", vhost, q.Name}, append(totalCounts(uint64(q.Ready), uint64(q.Unacknowledged)), counts[:]...))
			}
		}
		for _, x := range c.exchanges(p, vhost) {
			c.rates.note(stamp, subject{"exchange", vhost, x.Name}, exchangeCounts(&x.Counters))
		}
	}
	c.rates.end(stamp)
}

func exchangeCounts(c *core.ExchangeCounters) []count {
	return []count{{name: "publish_in", value: c.In}, {name: "publish_out", value: c.Out}}
}

func queueCounts(c *core.QueueCounters) [9]count { // no slice: it is asked for of each of 100,000 queues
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

// rateOf is the rate of a counter among stats.
func rateOf(stats map[string]any, name string) api.Rate {
	rate, _ := stats[name+"_details"].(api.Rate)
	return rate
}

func churnCounts(c *core.Counters) []count {
	return []count{
		{name: "channel_created", value: c.ChannelsOpened}, {name: "channel_closed", value: c.ChannelsClosed},
		{name: "connection_created", value: c.SessionsOpened}, {name: "connection_closed", value: c.SessionsClosed},
		{name: "queue_declared", value: c.QueuesDeclared}, {name: "queue_created", value: c.QueuesCreated},
		{name: "queue_deleted", value: c.QueuesDeleted},
	}
}

// Where in a vhost's and a queue's sample something begins: behind totalCounts, and behind vhostCounts.
const (
	afterTotals = 3
	afterVhost  = afterTotals + 12
)

func subjects(vhosts []string) []subject {
	list := make([]subject, len(vhosts))
	for i, vhost := range vhosts {
		list[i] = subject{"vhost", vhost, ""}
	}
	return list
}

// infos are some vhosts as their groups have them.
func (c *Cluster) infos(vhosts []string) iter.Seq[core.VhostInfo] {
	return func(yield func(core.VhostInfo) bool) {
		for _, vhost := range vhosts {
			home, ok := c.o.VhostHome(vhost)
			if !ok {
				continue
			}
			var v core.VhostInfo
			c.groups.TryView(home.Group, func(m *core.Machine) { v, _ = m.Vhost(vhost) })
			if !yield(v) {
				return
			}
		}
	}
}

// ObjectTotals counts what some vhosts have, without connections and channels.
func (c *Cluster) ObjectTotals(vhosts []string) (all api.ObjectTotals) {
	for v := range c.infos(vhosts) {
		all.Queues, all.Exchanges, all.Consumers = all.Queues+v.Queues, all.Exchanges+v.Exchanges, all.Consumers+v.Consumers
	}
	return all
}

// Totals are the numbers of messages in some vhosts.
func (c *Cluster) Totals(vhosts []string, spans api.Ranges) map[string]any {
	var ready, unacknowledged uint64
	for v := range c.infos(vhosts) {
		ready, unacknowledged = ready+v.Ready, unacknowledged+v.Unacknowledged
	}
	counts := totalCounts(ready, unacknowledged)
	out := c.rates.stats(time.Now(), spans.Lengths, subjects(vhosts), 0, counts)
	for _, c := range counts {
		out[c.name] = c.value
	}
	return out
}

// Traffic is what has passed through some vhosts since this node's start.
func (c *Cluster) Traffic(vhosts []string, spans api.Ranges) api.Traffic {
	all, now := c.countersOf(vhosts), time.Now()
	return api.Traffic{
		MessageStats: c.rates.stats(now, spans.Rates, subjects(vhosts), afterTotals, vhostCounts(&all)),
		ChurnRates:   c.rates.stats(now, spans.Rates, subjects(vhosts), afterVhost, churnCounts(&all)),
	}
}

func (c *Cluster) countersOf(vhosts []string) (all core.Counters) {
	for _, vhost := range vhosts {
		if home, ok := c.o.VhostHome(vhost); ok {
			var list []core.Counters
			c.groups.TryView(home.Group, func(m *core.Machine) { list, _ = m.Counters(vhost) })
			for i := range list {
				all.Add(&list[i])
			}
		}
	}
	return all
}
