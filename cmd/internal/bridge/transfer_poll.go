package bridge

import (
	"context"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// RabbitMQ deletes an auto-delete queue with its last consumer, even if that is a Transfer whose process was
// killed. So a Transfer can read with basic.get instead. Its own cluster spares a durable queue by itself.

// polls tracks the answers to basic.get.
type polls struct {
	unanswered atomic.Int64
	ready      atomic.Uint32 // the queue's length at the last answer
}

func (p *polls) answered(ready uint32) {
	p.ready.Store(ready)
	p.unanswered.Add(-1)
}

// ConsumeSparing is Consume for a durable auto-delete queue that must outlast the Transfer. It may find new
// messages only at each call of Acknowledge.
func (t *Transfer) ConsumeSparing(ctx context.Context, window int) error {
	if t.local {
		return t.Consume(ctx, window)
	}
	if err := t.Pause(ctx); err != nil {
		return err
	}
	t.from.window = window
	t.consuming = true
	t.polling = true
	return nil
}

// Polling reports whether the Transfer reads without being among the source's consumers.
func (t *Transfer) Polling() bool { return t.polling }

// Sparing reports whether a durable auto-delete source would outlast the Transfer.
func (t *Transfer) Sparing() bool { return !t.consuming || t.polling || t.local }

// poll requests as many messages as the queue has and the window allows, or one if the queue seems empty.
func (s *metered) poll() {
	if s.polls.unanswered.Load() > 0 {
		return
	}
	unacknowledged := int(max(s.lastTag.Load(), s.acknowledgedTag) - s.acknowledgedTag)
	for range min(max(int(s.polls.ready.Load()), 1), s.window-unacknowledged) {
		s.polls.unanswered.Add(1)
		s.method(s.main, &wire.BasicGet{Queue: s.queue})
	}
}
