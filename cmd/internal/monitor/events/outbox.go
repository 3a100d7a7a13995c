package events

import (
	"context"
	"errors"
	"time"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// pendingBytesMax limits the unpublished reports of one exchange, over all vhosts. A single
	// larger report is accepted if it is the only one.
	pendingBytesMax = 64 << 20
	// reportOverhead is the number of bytes that each pending message counts toward pendingBytesMax
	// besides its content.
	reportOverhead = 512
	// linger is how long the session that publishes to a built-in exchange stays open without
	// messages.
	linger = time.Second
)

// address is an exchange in a vhost.
type address struct {
	feed  *feed
	vhost string
}

// report is a message that waits to be published.
type report struct {
	bytes int
	// build returns the message, or errSkip if nothing is to be published. Its exchange, format and
	// body size are filled in later.
	build func() (message.Record, error)
}

var errSkip = errors.New("the message is not reported")

// outbox holds the messages that wait to be published to one built-in exchange of one vhost. It has
// a goroutine while it exists.
type outbox struct {
	hub     *Hub
	to      address
	wake    task.Signal
	pending []report // guarded by hub.mu
}

// add queues a report, or drops it if the exchange's limit is reached. It never blocks.
func (h *Hub) add(to address, r report) {
	r.bytes += reportOverhead
	if !h.enqueue(to, r) {
		h.drop(to, 1, "too many are pending")
	}
}

func (h *Hub) enqueue(to address, r report) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := to.feed; f.bytes > 0 && f.bytes+r.bytes > pendingBytesMax {
		return false
	}
	b := h.boxes[to]
	if b == nil {
		b = &outbox{hub: h, to: to, wake: task.NewSignal()}
		h.boxes[to] = b
		h.unsent = append(h.unsent, b)
		h.wake.Wake()
	}
	to.feed.bytes += r.bytes
	b.pending = append(b.pending, r)
	b.wake.Wake()
	return true
}

// run publishes the reports until the outbox is idle, or ctx is done.
func (b *outbox) run(ctx context.Context) {
	p := &publisher{hub: b.hub, to: b.to}
	defer p.close()
	for idle := false; ; {
		batch, open := b.take(idle)
		if !open {
			return
		}
		b.send(ctx, p, batch)
		select {
		case <-b.wake:
			idle = false
		case <-time.After(linger):
			idle = true
		case <-ctx.Done():
			return
		}
	}
}

// take removes and returns the pending reports. If there are none and idle is set, it closes the
// outbox.
func (b *outbox) take(idle bool) (batch []report, open bool) {
	b.hub.mu.Lock()
	defer b.hub.mu.Unlock()
	if idle && len(b.pending) == 0 {
		delete(b.hub.boxes, b.to)
		return nil, false
	}
	batch = b.pending
	b.pending = nil
	return batch, true
}

func (b *outbox) send(ctx context.Context, p *publisher, batch []report) {
	if len(batch) == 0 {
		return
	}
	defer func() { // also after a panic
		b.hub.mu.Lock()
		defer b.hub.mu.Unlock()
		for _, r := range batch {
			b.to.feed.bytes -= r.bytes
		}
	}()
	p.publish(ctx, batch)
}
