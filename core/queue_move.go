package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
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
	case !m.hasKeysFor(to, x.Messages):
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
			case !m.isLetterOf(from, letter):
			case to.full(letter.Body):
				left++
			default:
				m.endLetter(from, letter)
				m.enqueueMoved(h, from, to, new(letter.ref()), head, letter)
				moved++
			}
			continue
		}
		switch r, ok := from.ready.take(&m.queuePool, number); {
		case !ok:
		case m.isExpired(from, &r, false): // it expires in its current queue
			from.ready.push(&m.queuePool, r)
		case to.full(from.bodyOf(&r)):
			from.ready.push(&m.queuePool, r)
			left++
		default:
			m.taken(from, &r)
			m.enqueueMoved(h, from, to, &r, head, nil)
			moved++
		}
	}
	m.wait(from) // the source may now have deliveries to make or a length limit to enforce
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
	var p *annotationData
	if t := v.annotationsOf(r.Number); t != nil {
		p = t.annotationData
	}
	if letter != nil { // without its death, a message that has expired would expire again at once
		p = afterDeath(&letter.delayedRow, p)
	}
	if published := asPublished(head, &meta, p); published != nil {
		p = published
	}
	if p != nil && p.Moved && m.has(feature.MovesEndCycles) {
		p = p.redriven()
	}
	meta.ttl = m.restOfExpiration(from, r, meta.ttl)
	if p != nil {
		meta.rank = rank{p.Priority, p.Lowest}
	}
	if !to.set.deadLetters && (p == nil || !p.Moved) {
		p = nil // the destination never needs the routing data
	}
	m.freshen(v)
	v.Messages++
	m.touch(v)
	n := ready.Ref{Number: v.Messages, Loc: r.Loc, Size: r.Size}
	if t := v.tracedBy(r.Number); t != nil {
		m.dies(t, from.ID, 1, n.Number)
	}
	m.putSideData(v, &n, 1, sideData{of: r.Number, queue: from.ID, annotations: p})
	m.live.add(n.Loc, n.Size)
	m.enter(to, n, &meta)
	m.dispose(v, from, r)
}

// redriven returns a dead letter's annotations after a move, from which its search for cycles starts again.
func (t *annotationData) redriven() *annotationData {
	p := *t
	p.Spread = 0
	p.Deaths = slices.Clone(t.Deaths)
	for i := range p.Deaths {
		p.Deaths[i].Redriven = true
	}
	return &p
}

// asPublished returns annotations that restore a moved message's original exchange, keys and
// priority, and keep its dead-letter history. It returns nil if head is empty or malformed.
func asPublished(head []byte, x *messageMeta, old *annotationData) *annotationData {
	var r message.Record
	if len(head) == 0 || message.ParseRecord(head, &r) != nil {
		return nil
	}
	x.read(r.Properties, true)
	p := annotationDataOf(&r, x.rank)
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

// headOf returns the part of a message's record that is needed to move it to another queue: exchange, routing keys,
// priority and expiration. Unless death is nil, the exchange and keys are the death's. It returns nil for a malformed record.
func headOf(record []byte, death *Death) []byte {
	var r message.Record
	if message.ParseRecord(record, &r) != nil {
		return nil
	}
	p, err := message.ParseProperties(r.Properties)
	if err != nil {
		return nil
	}
	short := message.Properties{
		Set:        p.Set & (message.PropPriority | message.PropExpiration),
		Priority:   p.Priority,
		Expiration: p.Expiration,
	}
	headers, _ := message.ParseTable(p.Headers)
	if death != nil {
		r.Exchange = []byte(death.Exchange)
		r.RoutingKey = []byte(death.Keys[0])
		var cc []any
		for _, key := range death.Keys[1:] {
			cc = append(cc, key)
		}
		headers = message.Table{{Key: copyHeaders[0], Value: cc}}
	}
	var copies message.Table
	for _, name := range copyHeaders {
		if value, ok := headers.Get(name); ok {
			copies = append(copies, message.Field{Key: name, Value: value})
		}
	}
	if len(copies) > 0 {
		short.Set |= message.PropHeaders
		short.Headers = message.AppendTable(nil, copies)
	}
	return message.AppendRecord(nil, &message.Record{
		Form:       message.FormAMQP091,
		Exchange:   r.Exchange,
		RoutingKey: r.RoutingKey,
		Properties: message.AppendProperties(nil, &short),
	})
}

func (m *Machine) applyQueuePause(x *entry.QueuePause) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	q, code, text := h.find(x.Name)
	if code == CodeOK && q.stream != nil {
		code, text = CodeNotImplemented, "a stream cannot be paused: "+q.vhost.named("queue", q.Name)
	}
	if code != CodeOK {
		m.refuse(h, entry.KindQueuePause, code, text)
		return
	}
	if q.Paused != x.Paused {
		q.Paused = x.Paused
		q.vhost.setPaused(q, q.Paused)
		m.touch(q)
		m.wait(q)
	}
	m.replyNamed(h, entry.KindQueuePause, false, q.Name, q.messages(), q.consumers.len())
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
	if !last.byConsumer() && before.byConsumer() && last.Queue != before.Queue && last.Redriven == before.Redriven {
		return before
	}
	return last
}

func (d Death) byConsumer() bool {
	return d.Reason == reasonNames[reasonRejected] || d.Reason == reasonNames[reasonDeliveryLimit]
}
