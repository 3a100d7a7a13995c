package rates

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	// SampleInterval is the time between sampling passes.
	SampleInterval = 5 * time.Second
	samplesMax     = 121     // samples per subject: ten minutes
	samplesAll     = 500_000 // samples of all subjects together, about 100 bytes each
)

// Meter keeps periodic samples of counters, so that the first request already gets rates. Each
// sampling pass reads all subjects (vhosts, queues and exchanges), but stores a sample only if a
// value has changed. A subject whose values have always been 0 has no samples.
type Meter struct {
	mu     sync.Mutex
	passes []int64 // when samples were taken, Unix ms, the oldest first
	done   int64   // the time of the last complete pass
	series map[Subject]*series
	depth  int // samples per subject
}

// NewMeter returns a Meter without samples.
func NewMeter() *Meter { return &Meter{series: map[Subject]*series{}, depth: samplesMax} }

// NewRateMeter returns a Meter that keeps only the samples that the current rates need.
func NewRateMeter() *Meter { return &Meter{series: map[Subject]*series{}, depth: 3} }

// Subject identifies a sampled vhost, queue or exchange in one group.
type Subject struct {
	kind, vhost, name string
	group             uint64
}

// Vhost returns the Subject of a vhost.
func Vhost(group uint64, vhost string) Subject { return Subject{"vhost", vhost, "", group} }

// Queue returns the Subject of a queue.
func Queue(group uint64, vhost, name string) Subject { return Subject{"queue", vhost, name, group} }

// Exchange returns the Subject of an exchange.
func Exchange(group uint64, vhost, name string) Subject {
	return Subject{"exchange", vhost, name, group}
}

// Connection returns the Subject of a client connection.
func Connection(name string) Subject { return Subject{kind: "connection", name: name} }

type series struct {
	at        []int64  // the times of the samples, in Unix ms
	values    []uint64 // the values of all samples, concatenated in the order of at
	seen      int64    // the time of the last pass in which the subject existed
	truncated bool     // older samples were dropped, so values before at[0] are unknown rather than 0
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

// Begin starts a sampling pass.
func (m *Meter) Begin(now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.passes = append(m.passes[max(0, len(m.passes)-samplesMax+1):], now)
}

// End finishes a sampling pass, and drops the vhosts, queues and exchanges that the pass did not see.
func (m *Meter) End(now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done = now
	maps.DeleteFunc(m.series, func(_ Subject, s *series) bool { return s.seen < now })
}

// Note stores a sample of the counters of a vhost, queue or exchange, unless its values are
// unchanged.
func (m *Meter) Note(now int64, whose Subject, counts []Count) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.series[whose]
	if s == nil {
		if !slices.ContainsFunc(counts, func(c Count) bool { return c.Value > 0 }) {
			return
		}
		s = &series{}
		m.series[whose] = s
	}
	s.seen = now
	if len(s.at) > 0 && slices.EqualFunc(s.by(now), counts, func(was uint64, c Count) bool { return was == c.Value }) {
		return
	}
	if limit := max(2, min(m.depth, samplesAll/len(m.series))); len(s.at) >= limit {
		gone := len(s.at) - limit + 1
		s.at = slices.Delete(s.at, 0, gone)
		s.values = slices.Delete(s.values, 0, gone*len(counts))
		s.truncated = true
	}
	s.at = append(s.at, now)
	for _, c := range counts {
		s.values = append(s.values, c.Value)
	}
}

// sum adds up one counter of several vhosts, queues or exchanges, as sampled at a time. value is
// the counter's index within a sample.
func (m *Meter) sum(whose []Subject, at int64, value int) (sum uint64) {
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
func (m *Meter) rate(now, base int64, whose []Subject, value int, c Count) float64 {
	then := m.sum(whose, base, value)
	if base == 0 || (!c.Gauge && c.Value < then) {
		return 0
	}
	return (float64(c.Value) - float64(then)) * 1000 / float64(now-base)
}

// Rate returns a counter's change per second since the time base. value is the counter's index within
// a sample.
func (m *Meter) Rate(now, base int64, whose []Subject, value int, c Count) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rate(now, base, whose, value, c)
}

// BaseAt returns the time from which rates are measured at a time, or 0 if there is none.
func (m *Meter) BaseAt(now int64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.base(now)
}

// growthMillis are the ages of the two samples with which Grows compares a queue's length.
var growthMillis = [2]int64{15_000, 30_000}

// Grows reports whether a queue's length has risen in both halves of the last 30 seconds.
func (m *Meter) Grows(now int64, whose Subject, value uint64) bool {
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
// SampleInterval old, or 0 if there is none.
func (m *Meter) base(now int64) int64 {
	for _, at := range slices.Backward(m.passes) {
		if now-at >= SampleInterval.Milliseconds() {
			return at
		}
	}
	return 0
}

// interpolate estimates a summed counter at a time between two sampling passes. Passes are not
// evenly spaced, so taking the last one before each time would count one interval as empty and the
// next one twice.
func (m *Meter) interpolate(whose []Subject, at int64, value int) uint64 {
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
func (m *Meter) oldest(whose []Subject) int64 {
	at := m.passes[0]
	for _, x := range whose {
		if s := m.series[x]; s != nil && s.truncated {
			at = max(at, s.at[0])
		}
	}
	return at
}

// samples returns a counter's known samples within the requested time range, newest first.
func (m *Meter) samples(now int64, span api.Range, whose []Subject, value int) (list []api.Sample) {
	if span.Interval == 0 || len(m.passes) == 0 {
		return nil
	}
	interval := span.Interval.Milliseconds()
	last := min(now, m.done) / interval * interval
	first := max(last-span.Age.Milliseconds(), m.oldest(whose))
	for at := last; at >= first; at -= interval {
		list = append(list, api.Sample{Sample: m.interpolate(whose, at, value), Timestamp: at})
	}
	return list
}

// IdleSince returns the time of the sample since which a queue has had the given counts. It returns
// "" if they have just changed, or if the queue has counted nothing since the node's start.
func (m *Meter) IdleSince(now time.Time, whose Subject, counts []Count) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.series[whose]
	if s == nil {
		return ""
	}
	last := s.at[len(s.at)-1]
	same := slices.EqualFunc(s.by(last), counts, func(was uint64, c Count) bool { return was == c.Value })
	if !same || now.UnixMilli()-last < SampleInterval.Milliseconds() {
		return ""
	}
	return time.UnixMilli(last).UTC().Format("2006-01-02T15:04:05.000-07:00")
}
