package management

import (
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// One listing reads at most headBytesMax of the log for its queues' first messages. A read counts
// as headBytesMin at least.
const (
	headBytesMax = 16 << 20
	headBytesMin = 4 << 10
)

// sampledAtOnce is the number of queues per portion when a listing includes their samples.
const sampledAtOnce = 16

var queueDetails = groups.NewServedQuery[detailsRequest, []detailedQueue]("queue-details")

type detailsRequest struct {
	Vhost     string
	Names     []string
	Spans     api.Ranges
	HeadBytes int // the bytes of first messages that the listing may still read
}

// detailedQueue is a queue with its samples and its first message's timestamp property. A queue
// that is gone has no name.
type detailedQueue struct {
	Fragments []api.QueueFragment // set by add
	core.QueueInfo
	Depths, Passed []rates.Trend // the trends of rates.TotalCounts and of rates.QueueCounts
	IdleSince      string
	Head           groups.Found[int64]
	HeadBytes      int // the bytes that were read to find Head
}

func (c *Cluster) readQueueDetails(r *groups.Replica, x detailsRequest) ([]detailedQueue, error) {
	rows := make([]detailedQueue, len(x.Names))
	if err := c.view(r, func(m *core.View) {
		for i, name := range x.Names {
			rows[i].QueueInfo, _ = m.Queue(x.Vhost, name)
		}
	}); err != nil {
		return nil, err
	}
	now := time.Now()
	for i := range rows {
		q := &rows[i]
		whose := []rates.Subject{rates.Queue(r.ID, x.Vhost, q.Name)}
		depths := rates.TotalCounts(uint64(q.Ready), uint64(q.Unacknowledged))
		passed := rates.QueueCounts(&q.Counters)
		q.Depths, q.Passed = c.meter.Trends(now, x.Spans.Lengths, whose, 0, depths),
			c.meter.Trends(now, x.Spans.Rates, whose, rates.AfterTotals, passed[:])
		q.IdleSince = c.meter.IdleSince(now, whose[0], append(depths, passed[:]...))
		if q.Ready > 0 && q.Stream == nil && x.HeadBytes > 0 {
			c.readHead(r.ID, q)
			x.HeadBytes -= q.HeadBytes
		}
	}
	return rows, nil
}

// readHead sets q.Head to the timestamp of the queue's first message, unless the group is busy or
// the message is consumed meanwhile.
func (c *Cluster) readHead(group uint64, q *detailedQueue) {
	var head []core.MessageInfo
	c.groups.TryView(group, func(m *core.View) { head, _, _ = m.Messages(q.Vhost, q.Name, 0, 1) })
	if len(head) == 0 {
		return
	}
	q.HeadBytes = max(int(head[0].Size), headBytesMin)
	if record, err := c.groups.Content(group, head[0].Loc, head[0].Size); err == nil {
		q.Head = groups.Find(timestampOf(record))
	}
}

func timestampOf(record []byte) (seconds int64, ok bool) {
	var r message.Record
	if message.ParseRecord(record, &r) != nil {
		return 0, false
	}
	p, err := message.ParseProperties(r.Properties)
	return int64(p.Timestamp), err == nil && p.Has(message.PropTimestamp)
}
