package link

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link/internal/duplex"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	// ackInterval is the longest pause between the acknowledgements of an idle stream.
	ackInterval = time.Second
	// receivingInterval is that pause while an incomplete entry arrives.
	receivingInterval = 200 * time.Millisecond
	// watchInterval is how often a stream checks whether it should continue.
	watchInterval = 2 * idlePause
)

// errStreamDone ends a stream that is no longer wanted, through no fault of the primary.
var errStreamDone = errors.New("the stream is no longer needed")

// stream forwards the entries that the primary streams as they arrive, while another goroutine
// acknowledges them as they are applied. It returns the status or the error that ended the stream.
func (f *follower) stream(ctx context.Context, a *answer, now Standing, asked time.Time) (wire.Status, error) {
	ctx, end := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer end(nil)
	defer context.AfterFunc(ctx, a.cancel)()
	p := f.newPipeline(now)
	running.Go(func() {
		end(panics.Try(f.logger, panics.Link, func() error { return f.acknowledge(ctx, a, &p.received, now.Position.Index) }))
	})
	status, err := f.receive(ctx, a, p, asked)
	switch cause := context.Cause(ctx); {
	case err == nil || cause == nil || errors.As(err, new(halt)) || errors.As(err, new(*Postponed)):
		return status, err
	case errors.Is(cause, errStreamDone):
		return wire.Entries, nil
	default:
		return status, cause
	}
}

// receive forwards the batches that the primary streams, until the primary reports that it cannot
// supply entries or something fails.
func (f *follower) receive(ctx context.Context, a *answer, p *pipeline, asked time.Time) (wire.Status, error) {
	for {
		if status, err := f.take(ctx, a, p, asked); status != wire.Entries || err != nil {
			return status, err
		}
		f.succeeded()
		if err := a.nextAnswer(); err != nil {
			return 0, err
		}
	}
}

// acknowledge sends the standby's position to the primary whenever it advances. It returns the
// reason to end the stream.
func (f *follower) acknowledge(ctx context.Context, a *answer, received *atomic.Uint64, acked uint64) error {
	ackedAt := time.Now()
	movedAt := time.Now()
	checkedAt := time.Now()
	level := f.shared.level()
	for ctx.Err() == nil {
		f.await(ctx, acked+1, watchInterval)
		s, now := f.replica.Standing(), time.Now()
		at, last := s.Position.Index, received.Load()
		if at > acked || at == last {
			movedAt = now
		}
		switch {
		case s.Diverged != "":
			return f.diverged(s)
		case s.Role != Standby || s.Remote || at > last: // at > last: another node's reads are ahead of this stream
			return errStreamDone
		case now.Sub(movedAt) >= stallTimeout:
			return errStalled
		}
		receiving := a.arrived.Load() && at == last && !f.refusals.repeatedAt(at)
		if at > acked || now.Sub(ackedAt) >= ackInterval || (receiving && now.Sub(ackedAt) >= receivingInterval) {
			a.arrived.Store(false)
			if err := duplex.WriteAck(a.acks, duplex.Ack{Position: s.Position, Level: level, Receiving: receiving}); err != nil {
				return fmt.Errorf("acknowledging entries to the primary: %w", err)
			}
			acked, ackedAt = at, now
		}
		if now.Sub(checkedAt) >= idlePause {
			checkedAt, level = now, f.shared.level()
			if f.shared.view.congested(a.address, a.flows()) {
				a.timer.Reset(answerTimeout)
			}
			_, nearer := f.nearer(a.address)
			if _, better := f.shared.view.better(f.group, a.address, at); better || nearer || !f.leads(s) {
				return errStreamDone
			}
		}
	}
	return ctx.Err()
}

// refusals counts the reads whose entries arrived but were not stored.
type refusals struct {
	position uint64
	count    int
}

func (r *refusals) add(position uint64) {
	if position != r.position {
		*r = refusals{position: position}
	}
	r.count++
}

// repeatedAt reports whether the entry after a position keeps arriving in vain. Its bytes are no progress: on a narrow
// link, the primary would wait forever for a standby whose disks hang. A single refusal is normal during an election.
func (r *refusals) repeatedAt(position uint64) bool { return r.position == position && r.count > 1 }
