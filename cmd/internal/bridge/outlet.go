package bridge

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// The delay before a refused message is sent again starts at pauseMin and doubles up to pauseMax.
	pauseMin = 5 * time.Millisecond
	pauseMax = time.Second
	// bindingGrace is how long an exchange that was missing may take to get its bindings back. During
	// that time an unroutable message counts as refused, not as delivered.
	bindingGrace = 10 * time.Second
)

// outlet wraps a destination, and reconnects to it after failures.
type outlet struct {
	destination // nil while there is no connection
	dial        func(ctx context.Context, attempt int) (destination, error)
	attempt     int
	delay       time.Duration // the reconnect delay; 0 disables reconnecting
	report      func(state string, reason error)

	isOpen     bool
	reason     error // why messages do not pass, nil while they do
	backoff    time.Duration
	notBefore  time.Time
	due        task.Signal // is signalled at notBefore
	graceUntil time.Time
}

// textOf returns the text of an error, or "" for nil.
func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// connect makes the first connection. A bridge consumes nothing before it has succeeded.
func (o *outlet) connect(ctx context.Context) error {
	o.due = task.NewSignal()
	if err := o.establish(ctx); err != nil {
		o.part(ctx)
		return fmt.Errorf("destination: %w", err)
	}
	return nil
}

func (o *outlet) establish(ctx context.Context) error {
	if o.destination == nil {
		d, err := o.dial(ctx, o.attempt)
		o.attempt++
		if err != nil {
			return err
		}
		o.destination = d
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	err := o.open(ctx)
	if o.isOpen = err == nil; err != nil && ctx.Err() != nil {
		o.abort()
	}
	return err
}

// reopen tries to open the destination again. It returns an error only if the bridge must
// disconnect from its source too.
func (o *outlet) reopen(ctx context.Context) error {
	if o.destination != nil && o.why() != nil {
		if o.delay == 0 {
			return fmt.Errorf("destination: %w", o.why())
		}
		o.destination = nil
	}
	reconnects := o.destination == nil
	switch err := o.establish(ctx); {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		o.interrupt(err)
	case reconnects:
		o.report(Running, nil)
	}
	return nil
}

// interrupt notes that the channel or the connection has ended, and schedules the next attempt.
func (o *outlet) interrupt(reason error) {
	o.isOpen = false
	if refusedWith(reason, amqp.NotFound) {
		o.graceUntil = time.Now().Add(pauseMax + bindingGrace)
	}
	if o.destination != nil && o.why() == nil {
		o.pause(reason)
		return
	}
	o.reason = reason
	o.report(Retrying, fmt.Errorf("destination: %w", reason))
	o.schedule(o.delay, max(o.delay, min(delayMax, 12*o.delay)))
}

// pause delays the next attempt to send a refused message, without reconnecting.
func (o *outlet) pause(reason error) {
	o.waits(reason)
	o.schedule(pauseMin, pauseMax)
}

func (o *outlet) schedule(minimum, limit time.Duration) {
	o.backoff = min(max(2*o.backoff, minimum), limit)
	o.notBefore = time.Now().Add(o.backoff)
	time.AfterFunc(o.backoff, func() { o.due.Wake() })
}

func (o *outlet) isDue() bool { return !time.Now().Before(o.notBefore) }

func (o *outlet) waits(reason error) {
	o.reason = reason
	o.report(Waiting, fmt.Errorf("destination: %w", reason))
}

// flows resets the error and the backoff after the destination has accepted a message.
func (o *outlet) flows() {
	if o.reason != nil {
		o.reason = nil
		o.backoff = 0
		o.report(Running, nil)
	}
}

func (o *outlet) stalled() bool { return o.reason != nil }

func (o *outlet) mustRoute() bool { return o.reason != nil && time.Now().Before(o.graceUntil) }

// answers returns the Go channel of the destination's confirms and refusals. While the destination
// is not open it returns nil, which blocks in a select; so does the method ended.
func (o *outlet) answers() <-chan answer {
	if !o.isOpen {
		return nil
	}
	return o.destination.answers()
}

func (o *outlet) ended() <-chan struct{} {
	if !o.isOpen {
		return nil
	}
	return o.destination.ended()
}

func (o *outlet) part(ctx context.Context) {
	if o.destination != nil {
		part(ctx, o.destination)
	}
}

func (o *outlet) leave() {
	if o.destination != nil {
		o.destination.leave()
	}
}

// part ends a connection. Its named session is kept for the bridge's next connection, unless the
// bridge was removed.
func part(ctx context.Context, e end) {
	if errors.Is(context.Cause(ctx), errRemoved) {
		e.leave()
	} else {
		e.abort()
	}
}
