package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

const (
	// stallTimeout is the consumer timeout of the consumer that never settles in time.
	stallTimeout = time.Second
	// absenceMax is a little less than the time for which a resumed session keeps a delivery that no
	// consumer has adopted.
	absenceMax = 25 * time.Second
)

// settlement is a consumer's answer to a delivery.
type settlement int

const (
	acknowledge settlement = iota
	reject
	requeue
)

// groupLink is a consumer's connection in some protocol.
type groupLink struct {
	confirm func() error // publishes to proofQueue, and waits for the confirm
	poll    func() error // nil unless the client has to ask for each message
	cancel  func() error // nil unless the client can end its subscription, and keep its deliveries
}

// heldDelivery is a delivery whose end is not yet proven.
type heldDelivery struct {
	*groupDelivery
	settle func(settlement) error // nil once its connection has ended
}

// groupConsumer is a client that connects again and again.
type groupConsumer struct {
	*groupClients
	name     string
	session  string // "" for an anonymous client
	prefetch int
	stalls   bool
	open     func(*groupConsumer, context.Context, *clientVisit) (groupLink, error)

	arrived   chan struct{}
	visits    int
	asked     time.Duration // when the holder began to ask for messages
	lastProof time.Duration // when the last confirmed publish was sent
	held      []*heldDelivery
	returned  map[string]bool // the keys of which this connection has requeued a message
}

func groupConsumers(random *rand.Rand) []*groupConsumer {
	all := []*groupConsumer{
		{name: "anonymous", open: (*groupConsumer).subscribe},
		{name: "named", open: (*groupConsumer).subscribe, session: "named"},
		{name: "stalling", open: (*groupConsumer).subscribe, stalls: true},
		{name: "getter", open: (*groupConsumer).get},
		Pick(random, []*groupConsumer{
			{name: "AMQP 1.0", open: (*groupConsumer).attach},
			{name: "AMQP 1.0", open: (*groupConsumer).attach},
			{name: "STOMP", open: (*groupConsumer).subscribeBySTOMP},
			{name: "named STOMP", open: (*groupConsumer).subscribeBySTOMP, session: "stomp"},
		}),
	}
	for _, c := range all {
		c.prefetch = Pick(random, []int{1, 2, 3, 6})
		c.arrived = make(chan struct{}, 1)
	}
	return all
}

// visit consumes until the connection fails, or the client chooses to leave.
func (c *groupConsumer) visit(ctx context.Context, v *clientVisit) error {
	c.locked(c.beginVisit)
	link, err := c.open(c, ctx, v)
	if err != nil {
		return err
	}
	if c.stalls {
		return c.stall(ctx, v, link)
	}
	err = c.prove(v, link)
	for steps := 1 + v.random.IntN(30); steps > 0 && err == nil; steps-- {
		if steps == 3 && link.cancel != nil && v.random.IntN(2) == 0 {
			_ = link.cancel() // the next step notices a failure
		}
		err = c.step(ctx, v, link)
	}
	if err == nil {
		c.next(ctx, v.random) // leave with a message
	}
	return err
}

// beginVisit forgets the deliveries of the last connection, except those that a named session keeps.
// The broker may take back those of a group in which the session has requeued another message.
func (c *groupConsumer) beginVisit() {
	c.visits++
	if c.session == "" {
		c.held = nil
		c.asked = c.now()
	}
	c.held = slices.DeleteFunc(c.held, func(d *heldDelivery) bool { return c.history.limit > 1 && c.returned[d.key] })
	c.returned = map[string]bool{}
	for _, d := range c.held {
		d.settle = nil
	}
}

// step handles one delivery, if there is one.
func (c *groupConsumer) step(ctx context.Context, v *clientVisit, link groupLink) error {
	if link.poll != nil {
		if err := link.poll(); err != nil {
			return err
		}
		v.watchdog.Reset(silenceMax)
	}
	d := c.next(ctx, v.random)
	if d == nil {
		return ctx.Err()
	}
	time.Sleep(Between(v.random, 0, 30*time.Millisecond))
	how := acknowledge
	switch n := v.random.IntN(100); {
	case n < 2:
		time.Sleep(Between(v.random, 0, time.Second))
		return c.prove(v, link)
	case n < 12:
		return c.prove(v, link) // a getter then has several messages
	case n < 16:
		how = reject
	case n < 30:
		how = requeue
	}
	c.locked(func() {
		d.settled = c.now()
		d.requeued = how == requeue
		if d.requeued {
			c.returned[d.key] = true
		} else {
			d.finished = min(d.finished, d.settled)
		}
	})
	if err := d.settle(how); err != nil {
		return err
	}
	return c.prove(v, link)
}

// unsettled returns the deliveries that the client can settle on its current connection.
func (c *groupConsumer) unsettled() (list []*heldDelivery) {
	c.locked(func() {
		list = slices.DeleteFunc(slices.Clone(c.held), func(d *heldDelivery) bool { return d.settle == nil || d.settled != never })
	})
	return list
}

// next returns an unsettled delivery, mostly the oldest, or nil if none arrives soon.
func (c *groupConsumer) next(ctx context.Context, random *rand.Rand) *heldDelivery {
	timeout := time.After(300 * time.Millisecond)
	for {
		if list := c.unsettled(); len(list) > 0 {
			return Pick(random, []*heldDelivery{list[0], list[0], Pick(random, list)})
		}
		select {
		case <-c.arrived:
		case <-timeout:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// stall keeps its deliveries until the consumer timeout has released them. Its acknowledgements then come
// too late, and must have no effect.
func (c *groupConsumer) stall(ctx context.Context, v *clientVisit, link groupLink) error {
	time.Sleep(Between(v.random, 0, stallTimeout))
	if err := c.prove(v, link); err != nil {
		return err
	}
	v.readers.Wait()
	for _, d := range c.unsettled() {
		_ = d.settle(acknowledge) // the confirm notices a failure
	}
	if err := link.confirm(); err != nil {
		return err
	}
	c.locked(func() { c.timeouts++ })
	select {
	case <-time.After(Between(v.random, time.Second, 7*time.Second)):
	case <-ctx.Done():
	}
	return nil
}

// receive records a delivery as soon as it arrives.
func (c *groupConsumer) receive(body string, redelivered bool, settle func(settlement) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	number, err := strconv.Atoi(body)
	if err != nil || number >= len(c.history.messages) {
		c.world.Errorf("the consumer %q gets the message %q, which nobody has published", c.name, body)
		return
	}
	m := c.history.messages[number]
	d := &groupDelivery{
		groupMessage: m, holder: c.name, redelivered: redelivered, stalled: c.stalls,
		earliest: max(m.sent, c.asked), received: c.now(), proven: never, settled: never, applied: never,
	}
	if c.session == "" {
		d.holder = fmt.Sprintf("%s %d", c.name, c.visits)
	}
	for _, old := range c.held {
		if old.groupMessage == m && old.settle == nil {
			old.settled = min(old.settled, d.received) // the new record continues it
		}
	}
	c.history.deliveries = append(c.history.deliveries, d)
	c.held = append(c.held, &heldDelivery{d, settle})
	select {
	case c.arrived <- struct{}{}:
	default:
	}
}

// prove has a publish confirmed. The broker still knew the holder when that was sent, and has stored the
// connection's earlier deliveries and settlements, also at a synchronous standby.
func (c *groupConsumer) prove(v *clientVisit, link groupLink) error {
	var sent time.Duration
	c.locked(func() { sent = c.now() })
	if err := link.confirm(); err != nil {
		return err
	}
	v.watchdog.Reset(silenceMax)
	c.locked(func() {
		c.forgetExpired()
		for _, d := range c.held {
			c.extend(d, sent)
		}
		c.held = slices.DeleteFunc(c.held, func(d *heldDelivery) bool { return d.settled < sent })
		c.lastProof = sent
	})
	return nil
}

// forgetExpired drops the deliveries of earlier connections if the session may have given them up.
func (c *groupConsumer) forgetExpired() {
	if c.now()-c.lastProof > absenceMax {
		c.held = slices.DeleteFunc(c.held, func(d *heldDelivery) bool { return d.settle == nil })
	}
}

// extend records what the confirm of a publish, which was sent at the given time, proves about a delivery.
func (c *groupConsumer) extend(d *heldDelivery, sent time.Duration) {
	if d.received > sent {
		return
	}
	d.proven = min(d.proven, c.now())
	d.heldUntil = min(d.settled, sent)
	switch {
	case c.stalls:
		d.heldUntil = min(d.heldUntil, c.asked+stallTimeout*9/10) // clocks drift
	case d.settle == nil:
		d.kept = true
	case d.settled < sent:
		d.applied = c.now()
	}
}
