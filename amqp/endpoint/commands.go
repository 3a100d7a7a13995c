package endpoint

import (
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/pacing"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Commands is a Session that batches the commands of a read burst. It merges the settlements of
// consecutive deliveries, and defers commands that nobody waits for, so that they share an entry
// with later ones. It belongs to the reading goroutine.
type Commands struct {
	Session
	settled settlement
	paced   *pacing.Pacer // read it through the method pacer
	lingers bool          // publishes may be deferred too
}

// NewCommands batches the commands of s. Its publishes are never deferred.
func NewCommands(s Session) *Commands { return &Commands{Session: s} }

// Commands batches the commands of the connection's own session, including its publishes.
func (c *Status) Commands(s Session) *Commands {
	return &Commands{Session: s, paced: &c.pacer, lingers: true}
}

// pacer returns the connection's Pacer, or a separate one for any other session.
func (c *Commands) pacer() *pacing.Pacer {
	if c.paced == nil {
		c.paced = new(pacing.Pacer)
	}
	return c.paced
}

// Do encodes a command.
func (c *Commands) Do(cmd entry.Addressed) {
	c.Hurry()
	c.Session.Do(cmd)
}

// DoLater encodes a command that nobody waits for.
func (c *Commands) DoLater(cmd entry.Addressed) {
	c.settled.flush(c.Session)
	c.Session.Do(cmd)
}

// Publish encodes a publish; rec is copied.
func (c *Commands) Publish(channel uint16, mandatory, inPieces bool, rec *message.Record) {
	if c.lingers {
		c.settled.flush(c.Session)
		c.paced.Published()
	} else {
		c.Hurry()
	}
	c.Session.Publish(channel, mandatory, inPieces, rec)
}

// BeforePublish must precede a publish that the caller encodes directly on the session.
func (c *Commands) BeforePublish() {
	c.settled.flush(c.Session)
	c.pacer().Published()
}

// PublishKnown encodes a publish with a deduplication id; rec is copied.
func (c *Commands) PublishKnown(channel uint16, inPieces bool, rec *message.Record, id []byte, first bool) {
	c.Hurry()
	c.Session.PublishKnown(channel, inPieces, rec, id, first)
}

// Fragment encodes a piece of a large body, before its Publish.
func (c *Commands) Fragment(channel uint16, piece []byte) {
	c.Hurry()
	c.Session.Fragment(channel, piece)
}

// FragmentOf is Fragment for a piece that consists of several slices.
func (c *Commands) FragmentOf(channel uint16, pieces [][]byte) {
	c.Hurry()
	c.Session.FragmentOf(channel, pieces)
}

// EncodePending encodes the settlements that wait to be merged with later ones.
func (c *Commands) EncodePending() { c.settled.flush(c.Session) }

// Hurry encodes the pending settlements, and marks the burst as one that somebody waits for.
func (c *Commands) Hurry() {
	c.settled.flush(c.Session)
	c.pacer().Urgent()
}

// Settle acknowledges, requeues or rejects deliveries. Credited reports the credit that this frees.
func (c *Commands) Settle(channel uint16, o entry.Outcome, multiple bool, first, last uint64) {
	if o != entry.Accepted {
		c.pacer().Urgent() // another consumer may be waiting for the message
	}
	c.settled.add(c.Session, settlement{channel: channel, outcome: o, first: first, last: last}, multiple)
}

// Credited records about how many deliveries a settlement covered, and how many the client was ever
// sent to settle.
func (c *Commands) Credited(o entry.Outcome, settled, delivered uint64) {
	c.pacer().Settled(o, settled, delivered)
}

// Prefetch records the client's prefetch count; 0 is unlimited.
func (c *Commands) Prefetch(n uint64) { c.pacer().Prefetch(n) }

// Flush submits the encoded commands, as deferrable if nobody waits for them.
func (c *Commands) Flush() error {
	c.settled.flush(c.Session)
	if !c.pacer().EndBurst(time.Now()) {
		return c.Session.FlushLater()
	}
	return c.Session.Flush()
}

// End closes the session cleanly, after all encoded commands.
func (c *Commands) End() {
	c.settled.flush(c.Session)
	c.Session.End()
}

// Close implements Session.
func (c *Commands) Close() error {
	c.settled.flush(c.Session)
	return c.Session.Close()
}

// settlement is a pending run of deliveries with consecutive tags, to be encoded as one command.
type settlement struct {
	pending     bool
	channel     uint16
	outcome     entry.Outcome
	first, last uint64
}

// add extends the run with next, or encodes the run and starts another.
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

// flush encodes the pending run. It must be called before any other command is encoded.
func (x *settlement) flush(s Session) {
	if x.pending {
		x.pending = false
		s.Settle(x.channel, x.outcome, false, x.first, x.last)
	}
}
