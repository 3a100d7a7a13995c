package events

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// LogVhost is the vhost that contains the log exchange.
const LogVhost = "/"

// Options configure a Hub.
type Options struct {
	Node       string // the node's name
	EventVhost string // the vhost that contains the event exchange; "" for none
}

// Cluster gives access to the vhosts in which events, log lines and firehose messages are
// published. Its methods are called from any goroutine.
type Cluster interface {
	Attach(context.Context, session.Attach, session.Endpoint) (*session.Session, error)
	// Content reads a part of a group's log.
	Content(group uint64, loc message.Loc, size uint32) ([]byte, error)
	// Silent reports whether nothing is to be published in a vhost: it was deleted, or the cluster
	// is a standby or fenced.
	Silent(vhost string) bool
	// Alarm reports whether publishers are blocked.
	Alarm() bool
}

// feed is the state of the event exchange, the log exchange or the firehose.
type feed struct {
	exchange  string
	published atomic.Uint64
	dropped   atomic.Uint64
	bound     atomic.Int32    // the size of boundIn
	boundIn   map[uint64]bool // groups in which the exchange has bindings; guarded by Hub.mu
	bytes     int             // the size of the pending and unconfirmed reports; guarded by Hub.mu
	cause     string          // the reason for the last drop, until it is logged; guarded by Hub.mu
}

// Hub collects a node's events, log lines and firehose messages, together called reports, and
// publishes them to the built-in exchanges.
type Hub struct {
	o                   Options
	cluster             Cluster
	events, log, traces feed
	wake                task.Signal // an outbox needs its goroutine

	mu     sync.Mutex
	boxes  map[address]*outbox
	unsent []*outbox // outboxes whose goroutine has not started yet
}

// New returns a Hub, which publishes once Run is called.
func New(o Options) *Hub {
	h := &Hub{o: o, wake: task.NewSignal(), boxes: map[address]*outbox{}}
	h.events.exchange, h.log.exchange, h.traces.exchange = core.ExchangeEvent, core.ExchangeLog, core.ExchangeTrace
	h.events.boundIn, h.log.boundIn = map[uint64]bool{}, map[uint64]bool{}
	return h
}

func (h *Hub) feeds() []*feed { return []*feed{&h.events, &h.log, &h.traces} }

// WantsEvents reports whether anything is bound to the event exchange. h may be nil.
func (h *Hub) WantsEvents() bool { return h != nil && h.events.bound.Load() > 0 }

// ReadBindings notes whether a group's event exchange and log exchange have bindings.
func (h *Hub) ReadBindings(m *core.View) {
	h.SetBindings(m.Group(), m.HasBindings(h.o.EventVhost, core.ExchangeEvent), m.HasBindings(LogVhost, core.ExchangeLog))
}

// SetBindings records whether the event exchange and the log exchange have bindings in a Raft
// group. It is for groups without a replica on this node.
func (h *Hub) SetBindings(group uint64, events, log bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for f, bound := range map[*feed]bool{&h.events: events, &h.log: log} {
		delete(f.boundIn, group)
		if bound {
			f.boundIn[group] = true
		}
		f.bound.Store(int32(len(f.boundIn)))
	}
}

// Counts returns how many of the broker's messages to a built-in exchange were published and
// dropped.
func (h *Hub) Counts(exchange string) (published, dropped uint64) {
	for _, f := range h.feeds() {
		if f.exchange == exchange {
			return f.published.Load(), f.dropped.Load()
		}
	}
	return 0, 0
}

// drop counts events, log lines or firehose messages that were lost. It does not log, because the
// logger may be the caller.
func (h *Hub) drop(to address, n int, cause string) {
	if n == 0 {
		return
	}
	to.feed.dropped.Add(uint64(n))
	h.mu.Lock()
	defer h.mu.Unlock()
	if to.feed.cause == "" {
		to.feed.cause = fmt.Sprintf("exchange '%s' in vhost '%s' (%s)", to.feed.exchange, to.vhost, cause)
		h.wake.Wake()
	}
}

// Connect gives the Hub the cluster to publish to. It must be called before Run and before any
// entry is applied. The Hub is created earlier, to collect the log lines of the node's start.
func (h *Hub) Connect(c Cluster) { h.cluster = c }

// Run publishes events, log lines and firehose messages until ctx is done. It logs how many were
// dropped, once a second at most.
func (h *Hub) Run(ctx context.Context, log *slog.Logger) {
	var senders sync.WaitGroup
	defer senders.Wait()
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-due:
			due = nil
			h.logDrops(log)
		case <-h.wake:
			if due == nil {
				due = time.After(time.Second)
			}
		}
		h.mu.Lock()
		for _, b := range h.unsent {
			senders.Go(func() { task.Restart(ctx, log, panics.Task, b.run) })
		}
		h.unsent = nil
		h.mu.Unlock()
	}
}

func (h *Hub) logDrops(log *slog.Logger) {
	for _, f := range h.feeds() {
		h.mu.Lock()
		cause := f.cause
		f.cause = ""
		h.mu.Unlock()
		if cause != "" {
			limits.Reports.Report(log, cause)
		}
	}
}

// Flush waits until the pending events, log lines and firehose messages are published, or ctx is
// done.
func (h *Hub) Flush(ctx context.Context) {
	for h.pendingBytes() > 0 && ctx.Err() == nil {
		task.Sleep(ctx, 5*time.Millisecond)
	}
}

func (h *Hub) pendingBytes() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.events.bytes + h.log.bytes + h.traces.bytes
}
