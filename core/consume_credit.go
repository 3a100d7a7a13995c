package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// grant is a channel's AMQP 1.0 credit, as a cumulative count of deliveries. It applies in addition
// to the prefetch and the window of unwritten deliveries.
type grant struct {
	Granted uint64 // the total of deliveries allowed, plus one; 0 if the client does not use credit
	Given   uint64 // deliveries to consumers, since the first grant
}

// exhausted reports whether the channel's credit is used up.
func (g *grant) exhausted() bool { return g.Granted > 0 && g.Given+1 >= g.Granted }

// give counts a delivery against the channel's AMQP 1.0 credit.
func (g *grant) give() {
	if g.Granted > 0 {
		g.Given++
	}
}

// code encodes or decodes a channel's AMQP 1.0 credit. It writes nothing for a channel that uses
// none, unless more fields follow, so that its row keeps the format of version 0.1.0.
func (g *grant) code(c *codec.Coder, more bool) {
	if !c.Tail(more || *g != grant{}) {
		return
	}
	c.U64(&g.Granted)
	c.U64(&g.Given)
}

func (m *Machine) applyCredit(x *entry.Credit) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	h.Granted = x.Count + 1
	m.touch(h)
	h.regainAll(&m.context)
	if !x.Drain && !x.Echo {
		return
	}
	m.serve() // the reply must follow the deliveries that the credit allows
	left, none := h.waiting()
	if x.Drain && none && !h.awaitsSidecar(&m.context) {
		h.Given = max(h.Given, x.Count)
	}
	if e := m.reply(h, entry.KindCredit, false); e != nil {
		e.Messages = left
		h.tellCredit(e)
	}
}

// awaitsSidecar reports whether messages may wait behind their groups only until a sidecar acknowledges the deliveries of
// a presettled link. A drain that ended now would leave them in the queue.
func (h *channel) awaitsSidecar(cx *context) bool {
	for _, c := range h.consumers {
		if c.queue.grouped() && c.InFlight > c.Owed && c.queue.ready.Len() > 0 && h.presettled(cx, c.Arguments) {
			return true
		}
	}
	return false
}

func (h *channel) tellCredit(e *Effect) {
	e.Tag = h.Given
	e.Count = uint32(min(h.Granted-min(h.Given+1, h.Granted), 1<<32-1))
}

// tellActive notifies a consumer whether it is the single active one of its quorum queue. Only AMQP
// 1.0 can express that.
func (c *consumer) tellActive(cx *context) {
	h, q := c.channel, c.queue
	if h.Granted == 0 || h.Dead || !q.set.SingleActive || !q.set.Quorum {
		return
	}
	if e := h.session.emit(cx, EffectActive, h.Number); e != nil {
		if e.Active = q.Active == c.Number; e.Active {
			e.Messages = uint32(q.ready.Len())
		}
		h.tellCredit(e)
	}
}

// waiting returns the number of messages that are ready for the channel's consumers. The result
// none is false if a consumer is held up only by deliveries that are not yet written to its socket.
func (h *channel) waiting() (ready uint32, none bool) {
	none = true
	for _, c := range h.consumers {
		n := c.queue.readyFor(c) + int(c.Owed)
		ready += uint32(n)
		unwritten := c.windowed() || (h.session.exact() && h.session.transcript.stalls())
		if n > 0 && !h.exhausted() && unwritten && !c.credit() && !c.paused() && !c.suspended() {
			none = false
		}
	}
	return ready, none
}
