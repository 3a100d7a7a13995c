package simulation

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"
)

// never is later than every moment of a run.
const never = time.Duration(math.MaxInt64)

// groupMessage is a message of a queue with message groups. Its times count from the start of the run.
type groupMessage struct {
	number          int
	key             string // "" if it has none
	sent, confirmed time.Duration
	attempts        int
	finished        time.Duration // when a client first sent an acknowledgement, a rejection or a removal
	removed         *period       // the request by which an operator has removed it, or nil
}

// groupDelivery is a delivery as its consumer saw it. A delivery can arrive long after the broker has
// given up its connection, so only a later confirm on that connection or session proves anything.
type groupDelivery struct {
	*groupMessage
	holder      string // an anonymous connection, or a named session
	redelivered bool
	requeued    bool // the settlement, if any, returned the message
	kept        bool // a named session has resumed while it had this delivery
	stalled     bool // a consumer timeout ends it

	earliest  time.Duration // the broker made the delivery after this time
	received  time.Duration
	proven    time.Duration // when the first confirm after the receipt arrived
	heldUntil time.Duration // the broker counted it as unsettled from its receipt until then, or 0
	settled   time.Duration // when the settlement was sent
	applied   time.Duration // when the first confirm after the settlement arrived
}

func (d *groupDelivery) String() string {
	return fmt.Sprintf("message %d of the key %q at %s (received at %v, held until %v)", d.number, d.key, d.holder, d.received, d.heldUntil)
}

// period is a part of a run.
type period struct{ from, until time.Duration }

// groupHistory is everything that the clients of one queue with message groups have seen.
type groupHistory struct {
	limit       int      // of a group's messages in flight
	defersSyncs bool     // a loss of power can undo a delivery
	wrongClocks bool     // cluster time may have jumped, and ended a timeout early
	losses      []period // whose writes a promotion has reported as possibly lost

	messages   []*groupMessage  // in the order of publishing
	deliveries []*groupDelivery // in the order of their receipt
}

// mayBeLost reports whether a promotion may have undone something that happened between two times.
func (h *groupHistory) mayBeLost(from, until time.Duration) bool {
	return slices.ContainsFunc(h.losses, func(p period) bool { return from <= p.until && until >= p.from })
}

// mustArrive reports whether the broker has promised to deliver a message.
func (h *groupHistory) mustArrive(m *groupMessage) bool {
	return m.confirmed != never && !h.mayBeLost(m.sent, m.confirmed)
}

// unfinished returns the messages that must arrive, and that no client has finished.
func (h *groupHistory) unfinished() (list []*groupMessage) {
	for _, m := range h.messages {
		if m.finished == never && h.mustArrive(m) {
			list = append(list, m)
		}
	}
	return list
}

// holds reports whether the broker must have counted a delivery as unsettled at a time after its receipt.
func (h *groupHistory) holds(d *groupDelivery, at time.Duration) bool {
	if h.wrongClocks && (d.kept || d.stalled) {
		return false
	}
	return at < d.heldUntil && (!d.kept || !h.mayBeLost(d.received, d.heldUntil))
}

// groupCheck follows the deliveries of one group.
type groupCheck struct {
	*groupHistory
	members []*groupMessage
	earlier map[*groupMessage][]*groupDelivery
	gone    map[*groupMessage]time.Duration // by this time the message had left the queue permanently
	held    []*groupDelivery
	faults  []string
}

// check returns the broken promises. Each message without a key is a group of its own.
func (h *groupHistory) check() (faults []string) {
	var all []*groupCheck
	byKey := map[string]*groupCheck{}
	byMessage := map[*groupMessage]*groupCheck{}
	for _, m := range h.messages {
		if m.key == "" || byKey[m.key] == nil {
			byKey[m.key] = &groupCheck{
				groupHistory: h, earlier: map[*groupMessage][]*groupDelivery{}, gone: map[*groupMessage]time.Duration{},
			}
			all = append(all, byKey[m.key])
		}
		c := byKey[m.key]
		c.members = append(c.members, m)
		c.gone[m] = never
		if m.removed != nil {
			c.markGone(m, m.removed.from, m.removed.until)
		}
		byMessage[m] = c
	}
	for _, d := range h.deliveries {
		byMessage[d.groupMessage].add(d)
	}
	for _, c := range all {
		faults = append(faults, c.faults...)
	}
	return faults
}

func (c *groupCheck) failf(format string, args ...any) {
	c.faults = append(c.faults, fmt.Sprintf(format, args...))
}

func (c *groupCheck) add(d *groupDelivery) {
	c.checkOrder(d)
	if c.holds(d, d.received) {
		c.checkHolders(d)
		c.checkRepetition(d)
	}
	if !d.requeued {
		c.markGone(d.groupMessage, d.settled, d.applied)
	}
	c.earlier[d.groupMessage] = append(c.earlier[d.groupMessage], d)
}

// markGone records that a message has left its queue, by evidence from between two times.
func (c *groupCheck) markGone(m *groupMessage, from, until time.Duration) {
	if !c.mayBeLost(from, until) {
		c.gone[m] = min(c.gone[m], until)
	}
}

// checkOrder requires each earlier message of the group to be finished, or in flight at the same holder.
// The delivery thus proves that the finished ones have left the queue.
func (c *groupCheck) checkOrder(d *groupDelivery) {
	durable := d.received
	if c.defersSyncs {
		durable = d.proven
	}
	for _, m := range c.members {
		switch {
		case m == d.groupMessage:
			return
		case c.mayAccompany(m, d):
		case m.finished > d.received && c.mustArrive(m):
			c.failf("out of order: %v has overtaken message %d", d, m.number)
			return
		default:
			c.markGone(m, d.received, durable)
		}
	}
}

// mayAccompany reports whether a message can have been in flight at a delivery's holder when the broker
// made that delivery.
func (c *groupCheck) mayAccompany(m *groupMessage, d *groupDelivery) bool {
	return c.limit > 1 && slices.ContainsFunc(c.earlier[m], func(e *groupDelivery) bool {
		return e.holder == d.holder && e.applied > d.earliest
	})
}

// checkHolders requires all of the group's messages in flight to be at one holder, and within the limit.
func (c *groupCheck) checkHolders(d *groupDelivery) {
	c.held = slices.DeleteFunc(c.held, func(e *groupDelivery) bool { return !c.holds(e, d.received) })
	for _, e := range c.held {
		if e.holder != d.holder || e.groupMessage == d.groupMessage {
			c.failf("two holders: %v, and %v", e, d)
		}
	}
	c.held = append(c.held, d)
	if len(c.held) > c.limit {
		c.failf("more than %d in flight: %v", c.limit, c.held)
	}
}

// checkRepetition requires a delivery's message to be still in the queue, and a repetition to be flagged.
// A message that was published again may be a new copy of a lost one.
func (c *groupCheck) checkRepetition(d *groupDelivery) {
	if gone := c.gone[d.groupMessage]; gone < d.received {
		c.failf("out of order: %v had left its queue by %v", d, gone)
	}
	if r := d.removed; r != nil && d.received < r.until && c.holds(d, r.until) && !c.mayBeLost(r.from, r.until) {
		c.failf("removed while in flight: %v", d)
	}
	for _, e := range c.earlier[d.groupMessage] {
		if !d.redelivered && d.attempts == 1 && !c.mayBeLost(e.received, e.received) {
			c.failf("not flagged: %v repeats %v", d, e)
		}
	}
}

// groupCounts says how much a history has put to the test. It counts only proven deliveries.
type groupCounts struct{ deliveries, redeliveries, handOvers, keptBySessions, removals int }

func (h *groupHistory) count() (n groupCounts) {
	for _, m := range h.messages {
		if m.removed != nil {
			n.removals++
		}
	}
	holders := map[string]string{}
	for _, d := range h.deliveries {
		if !h.holds(d, d.received) {
			continue
		}
		n.deliveries++
		if d.redelivered {
			n.redeliveries++
		}
		if d.key == "" {
			continue
		}
		if d.kept {
			n.keptBySessions++
		}
		if cmp.Or(holders[d.key], d.holder) != d.holder {
			n.handOvers++
		}
		holders[d.key] = d.holder
	}
	return n
}
