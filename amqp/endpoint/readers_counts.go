package endpoint

import (
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
)

// StreamCounts counts the deliveries from streams, which bypass the state machine and its counters.
// It is safe for concurrent use.
type StreamCounts struct {
	v091, v10 streamCounters
}

type streamCounters struct{ delivered, deliveredNoAck, settled atomic.Uint64 }

// of returns a protocol's counters. If s is nil, they are new ones that nothing reads.
func (s *StreamCounts) of(amqp10 bool) *streamCounters {
	switch {
	case s == nil:
		return &streamCounters{}
	case amqp10:
		return &s.v10
	}
	return &s.v091
}

// Traffic returns the counts of AMQP 1.0 or 0-9-1. Every settlement counts as an acknowledgement,
// because a stream treats all alike.
func (s *StreamCounts) Traffic(amqp10 bool) *core.Traffic {
	c := s.of(amqp10)
	t := &core.Traffic{AMQP10: amqp10}
	t.Delivered = c.delivered.Load()
	t.DeliveredNoAck = c.deliveredNoAck.Load()
	t.Acknowledged = c.settled.Load()
	t.ByKind[core.QueueStream] = core.QueueCounters{Delivered: t.Delivered, DeliveredNoAck: t.DeliveredNoAck, Acknowledged: t.Acknowledged}
	return t
}
