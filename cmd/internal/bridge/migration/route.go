package migration

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/internal/task"
)

// fullTimeout is how long acknowledgements wait for room at the destination. Then the consumer is cancelled.
const fullTimeout = 500 * time.Millisecond

var errTransfers = fmt.Errorf("a migration forwards at most %d queues of a vhost at once: move the publishers too", transfersMax)

// route is the goroutine that forwards one queue's messages, in one direction at a time.
type route struct {
	routeID
	p      *pair
	names  [2]string // of the halves
	demand demand
	flow   *flow // nil while there is no connection
	// autoDelete is set for a half that the end of its last consumer deletes.
	autoDelete     [2]bool
	durable        [2]bool
	expiringQuorum [2]bool
	temporary      bool
	deadLetters    bool
	// namedAt is the arrival of the last message from the default exchange, in Unix nanoseconds.
	namedAt atomic.Int64
	largest atomic.Int64 // the size of the largest message
	// hurried is set for a queue whose messages must not wait for a look.
	hurried atomic.Bool
	// delays is set for a queue that dead-letters and has no consumers, so that its TTL is a delay.
	delays     atomic.Bool
	ages       ages
	farCounted time.Time // when the half at RabbitMQ was last counted

	// pair.mu guards these fields.
	wanted   bool
	wantedAt time.Time
	status   routeStatus
}

// flow is a route's open transfer.
type flow struct {
	*bridge.Transfer
	to        side
	window    int       // of the current consumer
	reported  int       // the value of Forwarded at the last update of the demand
	offset    int       // added to Forwarded, it gives the destination's length if nothing was consumed
	fullSince time.Time // zero while the destination has room
}

func newRoute(p *pair, id routeID) *route {
	r := &route{routeID: id, p: p, names: [2]string{id.name, id.name}, status: routeStatus{towards: neither}}
	r.demand = demand{prefetch: p.o.Prefetch, emptied: p.emptied(), towards: neither}
	if id.home != neither {
		r.names[id.home.other()] = p.prefix + id.name
	}
	return r
}

func (r *route) run() {
	ctx := r.p.ctx
	defer r.close()
	for ctx.Err() == nil {
		err := r.count(ctx)
		if err == nil {
			err = r.steer(ctx)
		}
		next, runs := r.p.checkIn(r, r.describe(err), r.inUse())
		switch {
		case !runs:
			return
		case err != nil:
			task.Sleep(ctx, max(next, reconnectDelay))
		case r.flow == nil && r.p.last.Load().err != nil && !r.demand.halves[there].exists:
			task.Sleep(ctx, noteLifetime) // RabbitMQ logs each request for a missing queue
		case r.flow == nil:
			task.Sleep(ctx, next)
		case r.demand.idle(time.Now()) && !r.flow.Polling():
			r.acknowledgeFor(ctx, max(next, surveyInterval)) // its consumer needs no count to get the next message
		default:
			r.acknowledgeFor(ctx, min(next, surveyInterval))
		}
	}
	r.drainAutoDelete()
}

// inUse reports whether the route must continue, although the brokers' listings show no need for it.
func (r *route) inUse() bool {
	return r.flow != nil || (r.home == neither && time.Since(r.demand.turned) < idleAfter)
}

func (r *route) describe(err error) routeStatus {
	d := &r.demand
	status := routeStatus{counted: !d.counted.IsZero(), halves: d.halves, towards: d.towards, received: d.received}
	if err != nil {
		status.obstacle = err.Error()
	} else if r.flow != nil && r.flow.Obstacle() != "" {
		status.obstacle = r.flow.Obstacle()
		status.halves[r.flow.to.other()].ready += r.flow.Waiting()
	} else if to := d.towards; to != neither && d.halves[to.other()].ready > 0 && d.fitting(to, d.halves[to].ready) <= 0 {
		status.obstacle = "the queue is full at " + r.p.ends[to].Name + ": consume or purge messages at either broker"
		status.full = true
	}
	return status
}

// count updates the demand from both brokers.
func (r *route) count(ctx context.Context) (err error) {
	f := r.flow
	if f != nil && f.Err() != nil {
		r.close()
		return f.Err()
	}
	forwarded, mark := r.forwarded(), r.ages.mark()
	var halves [2]half
	for _, at := range []side{here, there} {
		if at == there && r.rests(halves[here], forwarded) {
			halves[at] = r.demand.halves[at]
		} else if halves[at], err = r.countHalf(ctx, at); err != nil {
			return fmt.Errorf("it cannot be counted at %s: %w", r.p.ends[at].Name, err)
		}
	}
	r.delays.Store(r.deadLetters && halves[there].consumers+halves[here].consumers == 0)
	moved := 0
	if f != nil {
		moved = forwarded - f.reported
		f.reported = forwarded
		f.offset = halves[f.to].ready - forwarded
		r.noteAges(f.to.other(), halves[f.to.other()], mark)
	}
	if r.demand.counted.IsZero() {
		r.demand.turned = time.Now()
	}
	r.demand.update(time.Now(), halves, moved)
	return nil
}

// rests reports whether the last count at RabbitMQ is still good enough, given the present one in this cluster.
func (r *route) rests(near half, forwarded int) bool {
	d := &r.demand
	quiet := d.idle(time.Now()) && near == d.halves[here] && near.ready+d.halves[there].ready == 0
	quiet = quiet && (r.flow == nil || forwarded == r.flow.reported) && (r.flow != nil || near.consumers == 0)
	if quiet && r.home == neither && !r.temporary && d.emptied == neither && time.Since(r.farCounted) < idleProbeInterval {
		return true
	}
	r.farCounted = time.Now()
	return false
}

// noteAges takes a count of the source. It tells the messages' ages only if they all leave through the flow, in their order.
func (r *route) noteAges(from side, source half, mark int) {
	q := r.p.last.Load().at[from].half(r.name)
	if q == nil || source.consumers > 0 || source.ready == 0 || q.Arguments.has("x-max-priority") {
		r.ages.forget()
		return
	}
	r.ages.note(source.ready, mark, time.Now())
}

// noteLimits takes the limits of a half.
func (r *route) noteLimits(at side, q *queue) {
	other := r.p.last.Load().at[at.other()].half(r.name)
	size := max(int(r.largest.Load()), q.averageBytes(), other.averageBytes())
	if q.Consumers == nil && other != nil { // without statistics, RabbitMQ does not show a queue's policy
		with := *q
		with.Policy = other.Policy
		q = &with
	}
	r.demand.capacity[at] = q.capacity(size)
	r.hurried.Store(q.hurried())
	r.temporary = q.temporary()
	r.expiringQuorum[at] = q.expires() && q.Type == "quorum"
	r.deadLetters = q.Arguments.has("x-dead-letter-exchange") || q.Policy.has("dead-letter-exchange")
}

func (r *route) countHalf(ctx context.Context, at side) (half, error) {
	switch q := r.p.last.Load().at[at].half(r.name); {
	case r.home == neither && q == nil, r.home != neither && !r.p.hasRoute(r.routeID):
		return half{}, nil
	case r.home == at:
		return half{exists: true, consumers: 1}, nil // only its client may count a private queue
	case r.home == neither:
		r.autoDelete[at] = q.AutoDelete
		r.durable[at] = q.Durable
		r.noteLimits(at, q)
		r.demand.ordered = q.ordered() || (at == here && r.demand.ordered)
	}
	ready, consumers, err := r.p.at[at].probe.Count(ctx, r.names[at])
	switch {
	case bridge.Missing(err) || bridge.Locked(err):
		return half{}, nil
	case r.home != neither:
		consumers = 0
	case r.flow != nil && r.flow.to != at && r.flow.Consuming() && !r.flow.Polling():
		consumers = max(consumers-1, 0)
	}
	return half{true, ready, consumers}, err
}

// forwarded returns the number of messages that the current flow has forwarded.
func (r *route) forwarded() int {
	if r.flow == nil {
		return 0
	}
	return r.flow.Forwarded()
}

// unpaced reports whether the flow ignores the length of its destination.
func (r *route) unpaced() bool { return r.home != neither || r.keepsAlive() || r.demand.takesAll() }

// steer opens, adjusts or closes the flow, as the demand requires.
func (r *route) steer(ctx context.Context) error {
	d := &r.demand
	if r.flow != nil && r.flow.to != d.towards {
		if r.keepsAlive() && time.Since(d.turned) < orphanGrace {
			return nil
		}
		from := r.flow.to.other()
		r.close()
		r.deleteIfEnded(ctx, from)
		return nil // the next count includes the messages that were in flight
	}
	if d.towards == neither {
		return nil
	}
	empty := d.halves[d.towards.other()].ready == 0
	awaited := d.halves[d.towards].consumers > 0
	open := r.p.transfers.Load()
	unneeded := !awaited || open > r.p.standingMax()
	switch {
	case r.flow == nil && empty && (!awaited || open >= r.p.standingMax()) && !r.defersExpiry():
		return nil
	case r.flow == nil:
		if err := r.open(ctx); err != nil {
			return err
		}
	case r.mustSpare() && !r.flow.Sparing() && empty && r.mayEndSource(ctx):
		r.renewSource(ctx, r.mayEndSource)
		return nil
	case d.idle(time.Now()) && empty && !r.flow.InFlight() && !r.keepsAlive() && !r.defersExpiry() && unneeded:
		r.close()
		return nil
	}
	err := r.pace(ctx)
	if err != nil {
		r.close()
	}
	return err
}

// defersExpiry reports whether the route must remain a consumer of its source, however busy the destination is. A count
// does not restart the x-expires of RabbitMQ's quorum queues, which would end with their backlog.
func (r *route) defersExpiry() bool {
	d := &r.demand
	return d.towards != neither && r.expiringQuorum[d.towards.other()] && d.halves[d.towards].consumers > 0
}

// pace starts, resizes or cancels the flow's consumer.
func (r *route) pace(ctx context.Context) error {
	d, f := &r.demand, r.flow
	window := d.window
	if r.unpaced() {
		window = d.prefetch
	}
	fitting := d.fitting(f.to, d.halves[f.to].ready)
	limited := fitting < window
	window = min(window, fitting)
	switch {
	case f.Obstacle() != "" && f.InFlight():
	case limited && f.InFlight(): // a new consumer's window would come on top of these messages
	case !f.Consuming() && r.defersExpiry() && window > 0 && !r.mustSpare():
		f.window = window
		return f.Consume(ctx, window)
	case f.Consuming() && (r.keepsAlive() || r.defersExpiry()):
		if window = max(window, 1); window != f.window {
			f.window = window
			return f.Resize(ctx, window)
		}
	case window > 0 && (r.unpaced() || d.hasRoom(d.halves[f.to].ready)):
		if !f.Consuming() || window != f.window {
			f.window = window
			f.fullSince = time.Time{}
			if r.mustSpare() {
				return f.ConsumeSparing(ctx, window)
			}
			return f.Consume(ctx, window)
		}
	case f.Consuming() && (window < f.window || (!f.fullSince.IsZero() && time.Since(f.fullSince) > fullTimeout)):
		d.resize(d.window / 2)
		return f.Pause(ctx)
	}
	return nil
}

// acknowledgeFor acknowledges forwarded messages for some time, whenever the destination has room for more.
func (r *route) acknowledgeFor(ctx context.Context, period time.Duration) {
	f := r.flow
	for end := time.Now().Add(period); time.Now().Before(end) && ctx.Err() == nil && f.Err() == nil; {
		if !f.Consuming() || r.hasRoom(ctx) {
			f.fullSince = time.Time{}
			f.Acknowledge()
			f.Progress().Sleep(ctx, time.Until(end))
			continue
		}
		if f.fullSince.IsZero() {
			f.fullSince = time.Now()
		}
		task.Sleep(ctx, min(max(time.Since(f.fullSince)/2, probeGap), probeInterval))
	}
}

// hasRoom counts the destination only if the forwarded messages may have filled it.
func (r *route) hasRoom(ctx context.Context) bool {
	f := r.flow
	forwarded := f.Forwarded()
	admits := func(ready int) bool {
		return f.window <= r.demand.fitting(f.to, ready) && (r.unpaced() || r.demand.hasRoom(ready))
	}
	if admits(forwarded + f.offset) {
		return true
	}
	ready, _, err := r.p.at[f.to].probe.Count(ctx, r.names[f.to])
	if err != nil {
		return false
	}
	f.offset = ready - forwarded
	return admits(ready)
}

func (r *route) open(ctx context.Context) error {
	if r.p.transfers.Add(1) > transfersMax {
		r.p.transfers.Add(-1)
		return errTransfers
	}
	to := r.demand.towards
	t, err := bridge.OpenTransfer(ctx, r.transferTo(to))
	if err != nil {
		r.p.transfers.Add(-1)
		return err
	}
	r.flow = &flow{Transfer: t, to: to, offset: r.demand.halves[to].ready}
	r.ages.forget()
	return nil
}

func (r *route) transferTo(to side) bridge.TransferOptions {
	p, from := r.p, to.other()
	o := bridge.TransferOptions{
		From: p.at[from].transfers, Source: r.names[from],
		To: p.at[to].transfers, Destination: r.names[to],
		Private: r.home != neither, Prefetch: p.o.Prefetch,
		Moved:  func() { p.moved[to].Add(1) },
		Listed: func(name string) bridge.Listed { return p.last.Load().lookUp(to, name) },
		Inspect: func(ctx context.Context, e *bridge.Envelope) bool {
			r.largest.Store(max(r.largest.Load(), int64(e.Bytes), 1))
			if published := r.ages.next(e.Received); r.mayCarryRequests() {
				p.awaitBindings(ctx, from, published)
			}
			e.RestartsTTL = !r.delays.Load()
			if e.Exchange == "" {
				r.namedAt.Store(e.Received.UnixNano())
			}
			p.readdress(ctx, from, e)
			return true
		},
		SetAside: func(queue string, reason error) {
			outcome := "dropped"
			if queue != "" {
				outcome = fmt.Sprintf("set aside in '%s' at %s", queue, p.ends[from].Name)
			}
			p.o.Logger.Warn("migration cannot forward a message", "queue", r.name, "outcome", outcome, "reason", reason)
			p.notes.add(r.names, fmt.Sprintf("a message of queue '%s' is %s: %v", r.name, outcome, reason))
		},
	}
	if r.routeID == tap {
		o.Destination = ""
		o.Inspect = func(_ context.Context, e *bridge.Envelope) bool { return p.copies(e) }
	}
	return o
}

// mayCarryRequests reports whether the route's messages wait for a look. A private queue without bindings gets only replies.
func (r *route) mayCarryRequests() bool {
	if r.home == neither {
		return !r.hurried.Load()
	}
	s := r.p.last.Load()
	if s == nil || s.at[r.home].queues[r.name] == nil {
		return false
	}
	return len(s.at[r.home].byQueue[r.name]) > 0
}

func (r *route) closeFlow() {
	if f := r.flow; f != nil {
		f.Close(r.p.ctx)
		r.demand.received[f.to] = r.demand.received[f.to] || f.Forwarded() > f.reported
		r.flow = nil
		r.p.transfers.Add(-1)
	}
}
