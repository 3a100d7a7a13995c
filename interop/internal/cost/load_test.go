//go:build interop

package cost

import (
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
	"github.com/understudy-mq/understudy/interop/internal/rawlink"
)

const (
	queue     = "cost"
	bodyBytes = 256
	fullBatch = 100
	dataGroup = 1
)

type load struct {
	name   string
	nodes  int
	batch  int
	amqp10 bool
	meters []meter
}

// Replication uses two nodes, because their quorum needs both. A third could fall behind, and
// would then store several batches with one sync.
//
// Counting instructions needs a full batch, and one node: under valgrind, two nodes on a busy host
// take so long for a batch that their timers run as often as their messages.
var loads = []load{
	{name: "single", nodes: 1, batch: 1, meters: []meter{allocations, systemCalls}},
	{name: "batched", nodes: 1, batch: fullBatch, meters: []meter{instructions, allocations, systemCalls}},
	{name: "amqp10", nodes: 1, batch: fullBatch, amqp10: true, meters: []meter{instructions, allocations, systemCalls}},
	{name: "replicated", nodes: 2, batch: fullBatch, meters: []meter{allocations, systemCalls}},
}

type connection interface {
	Flush() error
	Close() error
	Confirm() (tag uint64, multiple bool, err error)
	Consume(queue string, prefetch int) error
	Next() (rawclient.Delivery, error)
	Ack(tag uint64, multiple bool)
}

// clients are a producer and a consumer that take turns. The consumer always holds its full
// prefetch, so a publish causes only confirms, and an acknowledgement only deliveries.
type clients struct {
	t         *testing.T
	batch     int
	producer  connection
	consumer  connection
	publisher interface{ Publish() error }
	published uint64
	delivered uint64 // the latest tag
}

// start connects the clients to the leader.
func (l load) start(t *testing.T, cluster *harness.Cluster) *clients {
	must(t, cluster.Node(1).Put(t.Context(), "/api/queues/%2F/"+queue, `{"durable":true}`))
	leader, _, err := cluster.WaitLeader(dataGroup, harness.Timeout)
	must(t, err)
	url := cluster.Node(leader).URL()
	c := &clients{t: t, batch: l.batch, producer: l.dial(t, url), consumer: l.dial(t, url)}
	switch producer := c.producer.(type) {
	case *rawlink.Conn:
		c.publisher, err = producer.Publisher(queue, bodyBytes)
	case *rawclient.Conn:
		c.publisher, err = producer.Publisher(queue, bodyBytes)
	}
	must(t, err)
	c.publish()
	must(t, c.consumer.Consume(queue, l.batch))
	c.receive()
	return c
}

func (l load) dial(t *testing.T, url string) (conn connection) {
	var err error
	if l.amqp10 {
		conn, err = rawlink.Dial(url)
	} else {
		conn, err = rawclient.Dial(url)
	}
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// step has one batch published, confirmed, acknowledged and delivered.
func (c *clients) step() {
	c.publish()
	c.consumer.Ack(c.delivered, true)
	must(c.t, c.consumer.Flush())
	c.receive()
}

func (c *clients) publish() {
	for range c.batch {
		must(c.t, c.publisher.Publish())
		c.published++
	}
	must(c.t, c.producer.Flush())
	for {
		tag, _, err := c.producer.Confirm()
		must(c.t, err)
		if tag == c.published {
			return
		}
	}
}

func (c *clients) receive() {
	for range c.batch {
		delivery, err := c.consumer.Next()
		must(c.t, err)
		c.delivered = delivery.Tag
	}
}
