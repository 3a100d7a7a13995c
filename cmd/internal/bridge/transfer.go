package bridge

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
)

// SettleTimeout is how long a Transfer that closes waits for the confirms of its messages in flight.
const SettleTimeout = 10 * time.Second

// TransferOptions describe the ends of a Transfer.
type TransferOptions struct {
	From, To Broker
	Source   string // a queue
	// Destination is a queue. If it is "", the messages are copies: each is published to its own exchange, and
	// is dropped if the broker can never take it.
	Destination string
	// Private is set if the destination ends with its client. Messages that arrive later are dropped.
	Private  bool
	Prefetch int
	// Listed looks a queue up at the destination's broker. It saves requests that the broker would log as errors.
	Listed func(queue string) Listed
	// Inspect sees each message before it is sent, and returns false to drop it.
	Inspect func(context.Context, *Envelope) bool
	// SetAside reports a message that the destination can never take, and the source's queue that has it now.
	SetAside func(queue string, reason error)
	Moved    func() // is called for each confirmed message
}

// Listed is the state of a queue in a recent listing.
type Listed int

// The states of a queue. Unlisted says nothing about it.
const (
	Unlisted Listed = iota
	Absent
	Present
	Exclusive
)

// Envelope has the addresses of a message. TransferOptions.Inspect may change Key, ReplyTo and RestartsTTL.
type Envelope struct {
	Exchange, Key, ReplyTo string
	DeadLettered           bool
	Received               time.Time
	Bytes                  int // of the body
	// RestartsTTL keeps the rest of the queue's TTL from becoming the property expiration at RabbitMQ. A consumer that
	// publishes the message again, as to an error queue, would otherwise lose that copy.
	RestartsTTL bool
}

// Transfer moves messages from one queue to another, unchanged. It forwards every delivery at once, and
// its user sets the pace with Consume, Pause and Acknowledge. Its methods are for one goroutine.
type Transfer struct {
	from      *metered
	to        *outlet
	local     bool // the source is in this cluster
	consuming bool
	polling   bool                  // it consumes with basic.get
	consumers int                   // how many were started
	obstacle  atomic.Pointer[error] // never nil
	counts    counts
	leaving   atomic.Bool
	stop      context.CancelFunc
	ended     chan struct{}
	err       error // valid once ended is closed
}

// metered is a source that leaves its acknowledgements to Transfer.Acknowledge.
type metered struct {
	*source091
	finishedTag     atomic.Uint64
	acknowledgedTag uint64
	released        atomic.Int64
	progress        task.Signal
}

func (s *metered) settle(m *parcel) {
	s.finishedTag.Store(m.tag)
	s.progress.Wake()
}

func (s *metered) release(m *parcel) {
	s.source091.release(m)
	s.released.Add(1)
}

// BoundPrefetch returns the nearest prefetch that a Transfer supports.
func BoundPrefetch(n int) int { return min(max(n, 1), prefetchMax) }

// IsSetAside reports whether a queue holds the messages that a bridge could not deliver.
func IsSetAside(queue string) bool { return strings.HasSuffix(queue, asideSuffix) }

// as returns the identity of one end. Its session has the same id in every process.
func (o *TransferOptions) as(b Broker, shared *pool, end, expirySeconds string) caller {
	b.by.pool = shared
	id := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s", o.From, o.To, o.Source))
	b.by.session = session{fmt.Sprintf("migration-%x-%s", id[:12], end), expirySeconds, "any"}
	return b.by
}

// OpenTransfer connects both ends, and consumes nothing yet. The Transfer outlasts ctx, until it is closed.
func OpenTransfer(ctx context.Context, o TransferOptions) (*Transfer, error) {
	t := &Transfer{local: o.From.at.here(), ended: make(chan struct{})}
	t.obstacle.Store(new(error))
	copies := o.Destination == ""
	to := &terminus{queue: o.Destination, predeclared: true, unchanged: !copies, private: o.Private, copies: copies, listed: o.Listed}
	t.to = &outlet{
		delay:  time.Second,
		report: func(_ string, reason error) { t.obstacle.Store(&reason) },
		dial: func(ctx context.Context, _ int) (destination, error) {
			return o.To.world.destination091(ctx, o.To.at, to, o.as(o.To, o.To.pools[1], "to", "60"), o.Prefetch)
		},
	}
	if err := t.to.connect(ctx); err != nil {
		return nil, err
	}
	// The source's session expires soon, because its deliveries may be needed by consumers at the source.
	from := &terminus{queue: o.Source, predeclared: true, unchanged: true}
	s, err := o.From.world.source091(ctx, o.From.at, from, o.as(o.From, o.From.pools[0], "from", "5"), o.Prefetch)
	if err != nil {
		t.to.leave()
		return nil, fmt.Errorf("source: %w", err)
	}
	t.from = &metered{source091: s, progress: task.NewSignal()}
	r := &run{
		from: t.from, to: t.to, ackMode: onConfirm, prefetch: o.Prefetch, left: never, counts: &t.counts,
		prepare: markRedelivered, moved: o.Moved, setAside: o.setAside, mood: t.mood,
	}
	lasting, stop := context.WithCancel(context.WithoutCancel(ctx))
	t.stop = stop
	r.skip = func(m *parcel) bool { return !o.inspect(lasting, m) }
	t.err = errClosed // stays after a panic
	go contain(ctx, func() {
		defer t.from.progress.Wake()
		defer close(t.ended)
		t.err = r.move(lasting)
	})
	return t, nil
}

func (t *Transfer) mood() Mood {
	if t.leaving.Load() {
		return Leave
	}
	return Draw
}

func markRedelivered(m *parcel) {
	if m.redelivered && m.malformed == nil {
		m.setHeader("x-redelivered", true)
	}
}

func (o *TransferOptions) inspect(ctx context.Context, m *parcel) bool {
	if m.malformed != nil {
		return true
	}
	replyTo := string(message.Text(m.properties, message.PropReplyTo))
	e := Envelope{
		Exchange: originalExchange(m.exchange), Key: m.key, ReplyTo: replyTo, Received: m.arrived, Bytes: len(m.body),
		DeadLettered: message.Header(m.properties, "x-death") != nil,
	}
	forward := o.Inspect(ctx, &e)
	m.key = e.Key
	m.restartsTTL = e.RestartsTTL
	if e.ReplyTo != replyTo {
		m.edit(func(p *message.Properties) { p.ReplyTo = e.ReplyTo })
	}
	return forward
}

func (o *TransferOptions) setAside(ctx context.Context, m *parcel, reason error) error {
	queue := ""
	if o.Destination != "" && !o.Private {
		queue = asideQueue(o.Source)
		if _, err := o.From.world.setAside(ctx, []place{o.From.at}, o.From.by, queue, m, reason); err != nil {
			return err
		}
	}
	o.SetAside(queue, reason)
	return nil
}

// Consume replaces the source's consumer with one that gets up to window unacknowledged messages.
func (t *Transfer) Consume(ctx context.Context, window int) error {
	if err := t.Pause(ctx); err != nil {
		return err
	}
	return t.addConsumer(ctx, window)
}

// Resize is Consume for an auto-delete source. It starts the new consumer before it cancels the old one.
func (t *Transfer) Resize(ctx context.Context, window int) error {
	if t.polling {
		t.from.window = window
		return nil
	}
	former := t.from.tag
	if err := t.addConsumer(ctx, window); err != nil {
		return err
	}
	t.from.method(t.from.main, &wire.BasicCancel{ConsumerTag: former, NoWait: true}) // a reply could wait behind deliveries
	return nil
}

func (t *Transfer) addConsumer(ctx context.Context, window int) error {
	t.consumers++
	t.from.window = window
	t.consuming = true
	return t.from.consume(context.WithoutCancel(ctx), transferTagPrefix+strconv.Itoa(t.consumers), nil, nil)
}

const transferTagPrefix = "migration-"

// IsTransferTag reports whether a consumer tag has the form that a Transfer uses.
func IsTransferTag(tag string) bool {
	number, found := strings.CutPrefix(tag, transferTagPrefix)
	_, err := strconv.Atoi(number)
	return found && err == nil
}

// Consuming reports whether the Transfer takes messages from the source.
func (t *Transfer) Consuming() bool { return t.consuming }

// Pause cancels the source's consumer. Messages that it has received are still forwarded.
func (t *Transfer) Pause(ctx context.Context) error {
	if !t.consuming {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), SettleTimeout)
	defer cancel()
	t.consuming = false
	defer t.Acknowledge()
	if t.polling {
		t.polling = false
		return t.from.ping(ctx) // the answer follows the requested messages
	}
	_, err := t.from.call(ctx, t.from.main, &wire.BasicCancel{ConsumerTag: t.from.tag})
	return err
}

// Progress is signalled when there are messages to acknowledge, and when the Transfer fails.
func (t *Transfer) Progress() task.Signal { return t.from.progress }

// Forwarded returns the number of messages that are confirmed or dropped.
func (t *Transfer) Forwarded() int { return int(t.from.released.Load()) }

// Acknowledge removes the forwarded messages from the source, which then delivers as many more.
func (t *Transfer) Acknowledge() {
	if tag := t.from.finishedTag.Load(); tag > t.from.acknowledgedTag {
		t.from.acknowledgedTag = tag
		t.from.source091.settle(&parcel{tag: tag})
	}
	if t.polling && !t.leaving.Load() {
		t.from.poll()
	}
}

// Obstacle returns the reason why the destination takes no messages, or "".
func (t *Transfer) Obstacle() string { return textOf(*t.obstacle.Load()) }

// Waiting returns about the number of messages that were received and are not yet forwarded.
func (t *Transfer) Waiting() int { return int(t.counts.pending.Load()) + len(t.from.deliveries) }

// InFlight reports whether a message was received and is not yet forwarded.
func (t *Transfer) InFlight() bool { return t.from.holds() }

// Flush waits for up to SettleTimeout, and reports whether every message that the source had sent is forwarded.
func (t *Transfer) Flush(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, SettleTimeout)
	defer cancel()
	// The answer to the ping follows the messages that are still on the network. The first wait makes room for them.
	if !t.awaitReceived(ctx) || t.from.ping(ctx) != nil {
		return false
	}
	return t.awaitReceived(ctx)
}

func (t *Transfer) awaitReceived(ctx context.Context) bool {
	last := t.from.lastTag.Load()
	for t.from.finishedTag.Load() < last && t.Err() == nil && ctx.Err() == nil {
		t.Progress().Sleep(ctx, idleInterval)
	}
	t.Acknowledge()
	return t.from.finishedTag.Load() >= last
}

// Err returns the reason why the Transfer has ended by itself, or nil.
func (t *Transfer) Err() error {
	select {
	case <-t.ended:
		return t.err
	default:
		return nil
	}
}

// Close settles the messages in flight, even if ctx has ended, and disconnects. The source requeues those
// that the destination does not take.
func (t *Transfer) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), SettleTimeout)
	defer cancel()
	// A refused message cannot be duplicated, but one that the destination has not answered can.
	refuses := func() bool {
		reason := *t.obstacle.Load()
		return reason != nil && !errors.Is(reason, errUnanswered)
	}
	if !refuses() {
		_ = t.Pause(ctx) // the connection is closed below in any case
	}
	for t.InFlight() && t.Err() == nil && !refuses() && ctx.Err() == nil {
		t.Progress().Sleep(ctx, idleInterval)
	}
	// A quorum queue may deliver after the cancel, so the loop must end between two messages.
	t.leaving.Store(true)
	t.to.due.Wake()
	select {
	case <-t.ended:
	case <-ctx.Done():
	}
	t.stop()
	<-t.ended
	t.Acknowledge()
	t.from.stopHolding()
	_ = t.from.ping(ctx) // gives a slow source the time to take the acknowledgement
	t.from.leave()
	t.to.leave()
}
