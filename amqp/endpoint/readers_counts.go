package endpoint

import (
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// StreamCounts counts the deliveries from streams, which bypass the state machine and its counters.
// It is safe for concurrent use.
type StreamCounts struct {
	byProtocol [entry.Protocols]streamCounters
}

type streamCounters struct{ delivered, deliveredNoAck, settled atomic.Uint64 }

// of returns a protocol's counters. If s is nil, they are new ones that nothing reads.
func (s *StreamCounts) of(p entry.Protocol) *streamCounters {
	if s == nil {
		return &streamCounters{}
	}
	return &s.byProtocol[p]
}

func amqpVersion(amqp10 bool) entry.Protocol {
	if amqp10 {
		return entry.ProtocolAMQP10
	}
	return entry.ProtocolAMQP091
}

// TrafficOf returns the counts of a protocol. Every settlement counts as an acknowledgement,
// because a stream treats all alike.
func (s *StreamCounts) TrafficOf(p entry.Protocol) *core.Traffic {
	c := s.of(p)
	t := &core.Traffic{Protocol: p}
	t.Delivered = c.delivered.Load()
	t.DeliveredNoAck = c.deliveredNoAck.Load()
	t.Acknowledged = c.settled.Load()
	t.ByKind[core.QueueStream] = core.QueueCounters{Delivered: t.Delivered, DeliveredNoAck: t.DeliveredNoAck, Acknowledged: t.Acknowledged}
	return t
}
