package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A move takes messages out of one queue and into another atomically. Like a dead letter, each gets
// a new number and keeps its content, so a message that is named twice moves only once.

func (m *Machine) applyMove(x *entry.Move) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	from, code, text := m.findToUse(h, x.Queue)
	to := from
	if code == CodeOK {
		to, code, text = m.findToUse(h, x.To)
	}
	switch {
	case code != CodeOK:
	case from == to && !m.movesOnlyLetters(x):
		code, text = CodePreconditionFailed,
			"cannot move messages from "+from.vhost.named("queue", from.Name)+" to itself: choose another destination"
	case from.stream != nil || to.stream != nil:
		code, text = CodeNotImplemented,
			fmt.Sprintf("messages cannot be moved from %s to '%s': streams do not support moves",
				from.vhost.named("queue", from.Name), to.Name)
	case !to.hasKeysFor(&m.context, x.Messages):
		code, text = CodePreconditionFailed,
			to.vhost.named("queue", to.Name)+" has message groups, and the move has no keys for them: try again"
	case !m.admitReports(to, from.Holds):
		code, text = CodeAccessRefused, fmt.Sprintf("%s has a user who may not read the reports of '%s': move them to another queue",
			to.vhost.named("queue", to.Name), (from.Holds&to.Shuns).exchange())
	}
	if code != CodeOK {
		m.refuse(h, entry.KindMove, code, text)
		return
	}
	moved, left := 0, 0
	for rest := x.Messages; len(rest) > 0; {
		number, head, next, err := entry.NextMoved(rest)
		if err != nil {
			break
		}
		rest = next
		if number&heldBack != 0 && m.has(feature.WaitingLetterRepair) {
			m.steps += stepsSeek
			switch letter := m.openDelayed(from.vhost, number&^heldBack); {
			case !letter.isLetterOf(&m.context, from):
			case to.full(letter.Body):
				left++
			default:
				m.endLetter(from, letter)
				m.enqueueMoved(h, from, to, new(letter.ref()), head, letter)
				moved++
			}
			continue
		}
		switch r, ok := from.ready.Take(&m.queuePool, number); {
		case !ok:
		case from.isExpired(&m.context, &r, false): // it expires in its current queue
			from.ready.Push(&m.queuePool, r)
		case to.full(from.bodyOf(&r)):
			from.ready.Push(&m.queuePool, r)
			left++
		default:
			from.taken(&m.context, &r)
			m.enqueueMoved(h, from, to, &r, head, nil)
			moved++
		}
	}
	from.wait(&m.context) // the source may now have deliveries to make or a length limit to enforce
	m.replyRepaired(h, entry.KindMove, to.Name, moved, left)
}

// movesOnlyLetters reports whether a move names only waiting dead letters, which may return to their own queue.
func (m *Machine) movesOnlyLetters(x *entry.Move) bool {
	for rest := x.Messages; len(rest) > 0; {
		number, _, next, _ := entry.NextMoved(rest)
		if number&heldBack == 0 {
			return false
		}
		rest = next
	}
	return len(x.Messages) > 0 && m.has(feature.WaitingLetterRepair)
}

// enqueueMoved enqueues a message that a move has removed from another queue. letter is nil unless the message
// was waiting to be dead-lettered.
func (m *Machine) enqueueMoved(h *channel, from, to *queue, r *ready.Ref, head []byte, letter *delayed) {
	if m.observer != nil {
		m.observer.moved(h, from, *r)
	}
	v := from.vhost
	meta := messageMeta{ttl: none, body: from.bodyOf(r)}
	meta.keys, head = m.splitHead(head)
	var p *annotation.Data
	if t := v.annotationsOf(r.Number); t != nil {
		p = t.Data
	}
	if letter != nil { // without its death, a message that has expired would expire again at once
		p = letter.afterDeath(p)
	}
	if published := asPublished(head, &meta, p); published != nil {
		p = published
	}
	if p != nil && p.Moved && m.has(feature.MovesEndCycles) {
		p = p.Redriven()
	}
	meta.ttl = from.restOfExpiration(r, meta.ttl)
	if p != nil {
		meta.rank = rank{p.Priority, p.Lowest}
	}
	if !to.set.DeadLetters && (p == nil || !p.Moved) {
		p = nil // the destination never needs the routing data
	}
	v.freshen(&m.context)
	v.Messages++
	m.touch(v)
	n := ready.Ref{Number: v.Messages, Loc: r.Loc, Size: r.Size}
	if t := v.tracedBy(r.Number); t != nil {
		t.dies(&m.context, from.ID, 1, n.Number)
	}
	m.putSideData(v, &n, 1, sideData{of: r.Number, queue: from.ID, annotations: p})
	m.live.Add(n.Loc, n.Size)
	m.enter(to, n, &meta)
	m.dispose(v, from, r)
}

// asPublished returns annotations that restore a moved message's original exchange, keys and
// priority, and keep its dead-letter history. It returns nil if head is empty or malformed.
func asPublished(head []byte, x *messageMeta, old *annotation.Data) *annotation.Data {
	var r message.Record
	if len(head) == 0 || message.ParseRecord(head, &r) != nil {
		return nil
	}
	x.read(r.Properties, true)
	p := annotation.Of(&r, x.rank.priority, x.rank.lowest)
	if old != nil {
		p.Waited = old.Waited
	}
	if old != nil && old.Moved {
		p.Moved = true
		p.Exchange = string(r.Exchange)
		p.FirstQueue = old.FirstQueue
		p.FirstReason = old.FirstReason
		p.Deaths = old.Deaths
		x.ttl = none // a former dead letter has lost its expiration
	}
	return p
}

// Revives reports whether a move to a queue gives the message the exchange and keys of a live message, so that the
// Move needs its record. That is so for ordinary messages, and for a dead letter that returns to a queue where it died.
func (x *MessageInfo) Revives(to string) bool {
	return len(x.Deaths()) == 0 || x.Extra.FirstQueue == to || x.laterDeathIn(to) != nil
}

// laterDeathIn returns a message's death in a queue that it has entered as a dead letter, or nil.
func (x *MessageInfo) laterDeathIn(queue string) *Death {
	for i, d := range x.Deaths() {
		if d.Queue == queue && queue != x.Extra.FirstQueue && len(d.Keys) > 0 {
			return &x.Extra.Deaths[i]
		}
	}
	return nil
}

// Deaths returns a message's deaths, most recent first.
func (x *MessageInfo) Deaths() []Death {
	if x.Extra == nil {
		return nil
	}
	return x.Extra.Deaths
}

// Cause returns the death in the queue that gave a message up, or the zero value if it has none. That is the last death,
// unless the message has only waited in that queue after a consumer had failed, as in a dead-letter queue with a TTL.
func Cause(deaths []Death) Death {
	if len(deaths) == 0 {
		return Death{}
	}
	last, before := deaths[0], deaths[min(1, len(deaths)-1)]
	if !last.ByConsumer() && before.ByConsumer() && last.Queue != before.Queue && last.Redriven == before.Redriven {
		return before
	}
	return last
}
