package endpoint

import (
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Commands is a Session that gathers what a read burst asks for: settlements of consecutive deliveries become one,
// and what nobody waits for is handed on some milliseconds later, in company. It belongs to the reading goroutine.
type Commands struct {
	Session
	settled  settlement
	ackDelay ackDelay
	linger   *linger // nil: no publish waits
	waited   bool    // the last burst was not urgent
}

// NewCommands gathers the commands of s.
func NewCommands(s Session) *Commands { return &Commands{Session: s} }

// Commands gathers those of the connection's own session, whose publishes may wait for each other too.
func (c *Status) Commands(s Session) *Commands { return &Commands{Session: s, linger: &c.linger} }

// Do encodes a command.
func (c *Commands) Do(cmd entry.Addressed) {
	c.urgent()
	c.Session.Do(cmd)
}

// DoLater encodes one that nobody waits for.
func (c *Commands) DoLater(cmd entry.Addressed) {
	c.settled.flush(c.Session)
	c.Session.Do(cmd)
}

// Publish encodes a publish; rec is copied.
func (c *Commands) Publish(channel uint16, mandatory, fragmented bool, rec *message.Record) {
	if c.linger == nil {
		c.urgent()
	} else {
		c.settled.flush(c.Session)
		c.linger.published++
	}
	c.Session.Publish(channel, mandatory, fragmented, rec)
}

// PublishKnown encodes a publish that is known by an id; rec is copied.
func (c *Commands) PublishKnown(channel uint16, fragmented bool, rec *message.Record, id []byte, first bool) {
	c.urgent()
	c.Session.PublishKnown(channel, fragmented, rec, id, first)
}

// Fragment encodes a piece of a big body, ahead of its Publish.
func (c *Commands) Fragment(channel uint16, piece []byte) {
	c.urgent()
	c.Session.Fragment(channel, piece)
}

// FragmentOf is Fragment for a piece that lies in several places.
func (c *Commands) FragmentOf(channel uint16, pieces [][]byte) {
	c.urgent()
	c.Session.FragmentOf(channel, pieces)
}

// urgent says that a command comes which somebody waits for, behind the settlements before it.
func (c *Commands) urgent() {
	c.settled.flush(c.Session)
	c.ackDelay.urgent = true
}

// Settle encodes the fate of deliveries. The client gets credit for them: Credited says how much.
func (c *Commands) Settle(channel uint16, o entry.Outcome, multiple bool, first, last uint64) {
	c.ackDelay.urgent = c.ackDelay.urgent || o != entry.Accepted // another consumer may wait for it
	c.settled.add(c.Session, settlement{channel: channel, outcome: o, first: first, last: last}, multiple)
}

// Credited says of how many deliveries a settlement was, about, and how many the client was ever sent to settle.
func (c *Commands) Credited(o entry.Outcome, settled, delivered uint64) {
	c.ackDelay.decide(o, settled, delivered)
}

// Prefetch says how many unsettled deliveries a client asks for at most, 0 for any number.
func (c *Commands) Prefetch(n uint64) { c.ackDelay.asked(n) }

// Flush hands on what was encoded: at once, or later where nobody waits for it.
func (c *Commands) Flush() error {
	c.settled.flush(c.Session)
	l, now := c.linger, time.Now()
	if l != nil && l.waits() && l.over(now) {
		c.ackDelay.urgent = true
	}
	if !c.ackDelay.take() {
		c.waited = true
		return c.Session.FlushLater()
	}
	if l != nil {
		l.end(now, c.waited)
	}
	c.waited = false
	return c.Session.Flush()
}

// End closes the session in good order, behind all that was encoded.
func (c *Commands) End() {
	c.settled.flush(c.Session)
	c.Session.End()
}

// settlement is a run of deliveries with consecutive tags (5, 6, 7), kept back to be encoded as one.
type settlement struct {
	pending     bool
	channel     uint16
	outcome     entry.Outcome
	first, last uint64
}

// add takes one more.
func (x *settlement) add(s Session, next settlement, multiple bool) {
	same := x.pending && x.channel == next.channel && x.outcome == next.outcome
	if same && !multiple && x.last != 0 && next.first == x.last+1 {
		x.last = next.last
		return
	}
	x.flush(s)
	if multiple {
		s.Settle(next.channel, next.outcome, true, next.first, next.last)
		return
	}
	*x = next
	x.pending = true
}

// flush encodes what is kept back. Whatever else is encoded comes after it.
func (x *settlement) flush(s Session) {
	if x.pending {
		x.pending = false
		s.Settle(x.channel, x.outcome, false, x.first, x.last)
	}
}
