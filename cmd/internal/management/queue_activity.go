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
// returns "" if they have just changed, or if the subject has counted nothing since the node's start.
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

// HeadTimestamp returns the timestamp property of a queue's first ready message, in Unix seconds.
// It returns nil if there is none, or if the group is busy.
func (c *Cluster) HeadTimestamp(vhost, queue string) *int64 {
	home, ok := c.o.VhostHome(vhost)
	if !ok {
		return nil
	}
	var head []core.MessageInfo
	c.groups.TryView(home.Group, func(m *core.Machine) {
		if q, ok := m.Queue(vhost, queue); ok && q.Stream == nil {
			head, _, _ = m.Messages(vhost, queue, 0, 1)
		}
	})
	if len(head) == 0 {
		return nil
	}
	var r message.Record
	record, err := c.groups.Content(home.Group, head[0].Loc, head[0].Size)
	if err != nil || message.ParseRecord(record, &r) != nil {
		return nil
	}
	p, err := message.ParseProperties(r.Properties)
	if err != nil || !p.Has(message.PropTimestamp) {
		return nil
	}
	return new(int64(p.Timestamp))
}
