package management

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// consumerCapacity returns 1 if a queue's consumers take its messages at once, and 0 if it has a
// backlog or no consumer. RabbitMQ reports the average of this over time.
func consumerCapacity(q *core.QueueInfo) float64 {
	if q.Consumers > 0 && !q.Paused && (q.Ready == 0 || q.Stream != nil) {
		return 1
	}
	return 0
}

// idleSince returns the time of the sample since which a subject has had the given counts. It
// returns "" if they have just changed, or if the subject has counted nothing since the node's
// start.
func (m *meter) idleSince(now time.Time, whose subject, counts []count) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.series[whose]
	if s == nil {
		return ""
	}
	last := s.at[len(s.at)-1]
	same := slices.EqualFunc(s.by(last), counts, func(was uint64, c count) bool { return was == c.value })
	if !same || now.UnixMilli()-last < sampleEvery.Milliseconds() {
		return ""
	}
	return time.UnixMilli(last).UTC().Format("2006-01-02T15:04:05.000-07:00")
}

// One listing reads at most headBytesMax of the log for its queues' first messages. A read counts
// as headBytesMin at least.
const (
	headBytesMax = 16 << 20
	headBytesMin = 4 << 10
)

// headTimestamps returns a function for one listing, which returns the timestamp property of a
// queue's first ready message. That is nil if there is none, if the group is busy, and once the
// listing has read its share.
func (c *Cluster) headTimestamps() func(group uint64, q *core.QueueInfo) *int64 {
	left := headBytesMax
	return func(group uint64, q *core.QueueInfo) *int64 {
		if q.Ready == 0 || q.Stream != nil || left <= 0 {
			return nil
		}
		var head []core.MessageInfo
		c.groups.TryView(group, func(m *core.Machine) { head, _, _ = m.Messages(q.Vhost, q.Name, 0, 1) })
		if len(head) == 0 {
			return nil
		}
		left -= max(int(head[0].Size), headBytesMin)
		record, err := c.groups.Content(group, head[0].Loc, head[0].Size)
		if err != nil {
			return nil // it was consumed meanwhile
		}
		return timestampOf(record)
	}
}

func timestampOf(record []byte) *int64 {
	var r message.Record
	if message.ParseRecord(record, &r) != nil {
		return nil
	}
	p, err := message.ParseProperties(r.Properties)
	if err != nil || !p.Has(message.PropTimestamp) {
		return nil
	}
	return new(int64(p.Timestamp))
}
