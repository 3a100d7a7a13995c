package bench

import (
	"encoding/binary"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// sampledOneOf sets the sampling rate: one in this many traceparent headers has the sampled flag.
const sampledOneOf = 100

// traceParent is a traceparent header without its last digit, the sampled flag.
const traceHeader, traceParent = "traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-0"

var unsampled, sampled = amqp.Table{traceHeader: traceParent + "0"}, amqp.Table{traceHeader: traceParent + "1"}

// headers returns the headers of the n-th message that a client library publishes.
func (l load) headers(n uint64) amqp.Table {
	switch {
	case !l.traced:
		return nil
	case n%sampledOneOf == 0:
		return sampled
	}
	return unsampled
}

// tracedPublisher publishes messages with a traceparent.
type tracedPublisher struct {
	*rawclient.Publisher
	published int
}

func publishTraced(c *rawclient.Conn, queue string, bodyBytes int) (*tracedPublisher, error) {
	const key, parent = traceHeader, traceParent + "0"
	field := append([]byte{byte(len(key))}, key...)
	field = append(binary.BigEndian.AppendUint32(append(field, 'S'), uint32(len(parent))), parent...)
	p, err := c.PublisherOf(queue, bodyBytes, append(binary.BigEndian.AppendUint32(nil, uint32(len(field))), field...))
	return &tracedPublisher{Publisher: p}, err
}

func (p *tracedPublisher) Publish() error {
	flag := &p.Headers()[len(p.Headers())-1]
	if *flag = '0'; p.published%sampledOneOf == 0 {
		*flag = '1'
	}
	p.published++
	return p.Publisher.Publish()
}
