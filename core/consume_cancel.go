package core

import (
	"cmp"
	"iter"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// removeConsumers ends the consumers of a list, in the given order. Their deliveries stay with
// their channels. Those channels' lists are compacted, and a single active consumer is replaced, once
// at the end, to avoid quadratic work. Older feature levels still replace it after each removal,
// because the difference shows in the replicated state.
func (m *Machine) removeConsumers(list []*consumer, order iter.Seq2[int, *consumer]) {
	var queues []*queue
	var channels []*channel
	seen := map[object]bool{}
	for _, c := range order {
		m.removeConsumer(c)
		if len(list) == 1 || (c.queue.set.SingleActive && !m.has(feature.WorkBudget)) {
			c.unlist(&m.context)
			continue
		}
		m.chargeUnlisting(1)
		if !seen[c.channel] {
			seen[c.channel] = true
			channels = append(channels, c.channel)
		}
		if !seen[c.queue] {
			seen[c.queue] = true
			queues = append(queues, c.queue)
		}
	}
	gone := func(c *consumer) bool { return c.gone }
	for _, h := range channels {
		m.steps += len(h.consumers)
		h.consumers = slices.DeleteFunc(h.consumers, gone)
	}
	for _, q := range queues {
		m.chargeUnlisting(q.consumers.len())
		q.replaceActive(&m.context)
	}
}

// chargeUnlisting charges the steps with which older feature levels took consumers out of their
// queue's list.
func (m *Machine) chargeUnlisting(steps int) {
	if !m.has(feature.CheapRemoval) {
		m.steps += steps
	}
}

// removeConsumer ends a consumer. The caller removes it from the list of its channel.
func (m *Machine) removeConsumer(c *consumer) {
	invariant.Check(!c.gone, "a consumer is removed twice")
	q := c.queue
	m.steps += stepsObject
	q.leave(c)
	q.reviewFitting(&m.context)
	if q.exclusive == c {
		q.exclusive = nil
	}
	delete(q.vhost.consumer, c.Number)
	q.vhost.lastConsumer = nil
	q.use(&m.context)
	if q.consumers.len() <= 1 {
		q.shrinkReserve(&m.context)
	}
	if !c.Claim { // a lost connection's consumer is not in byTag, and a new one may have its tag
		delete(c.channel.byTag, c.Tag)
		if q.stream != nil && !c.channel.Dead { // on a dead channel, stopChannel has already told the node
			c.endReading(&m.context)
		}
	}
	if q.stream != nil {
		c.keepBookmark(&m.context)
		c.leavePosition(&m.context, readerLost)
	}
	c.countReader(-1)
	c.gone = true
	q.consumers.tidy()
	m.reportConsumer(c)
	m.touch(c)
	m.touch(q)
}

// unlist takes a consumer that has ended out of its channel's list, and lets its queue continue.
func (c *consumer) unlist(cx *context) {
	q, h := c.queue, c.channel
	moved := len(h.consumers)
	if !cx.has(feature.CheapRemoval) {
		moved += q.consumers.len() + 1
	}
	cx.steps += moved / pointersMoved
	h.consumers = without(h.consumers, c)
	q.replaceActive(cx)
}

// replaceActive lets a queue with a single active consumer continue after consumers have ended.
func (q *queue) replaceActive(cx *context) {
	if q.Active == 0 {
		return
	}
	if active := q.vhost.consumer[q.Active]; active == nil {
		q.promote(cx)
	} else if cx.has(feature.ActiveConsumerResumes) { // the active consumer may have been yielding to one that has ended
		active.regain(cx)
	}
}

func without(list []*consumer, c *consumer) []*consumer {
	at := searchConsumer(list, c.Number)
	return slices.Delete(list, at, at+1)
}

// searchConsumer returns the position that a consumer number has, or would have, in a sorted list.
func searchConsumer(list []*consumer, number uint32) int {
	at, _ := slices.BinarySearchFunc(list, number, func(c *consumer, n uint32) int { return cmp.Compare(c.Number, n) })
	return at
}

// tellCancelled notifies a consumer that the state machine has ended it.
func (c *consumer) tellCancelled(cx *context) {
	if c.Claim || c.channel.Dead {
		return
	}
	if e := c.channel.session.emit(cx, EffectConsumerCancelled, c.Channel); e != nil {
		e.Name = c.Tag
	}
}

func (m *Machine) applyCancel(x *entry.Cancel) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	c := h.byTag[x.Tag]
	if c != nil {
		c.leavePosition(&m.context, readerCancelled)
		m.removeConsumer(c)
		c.unlist(&m.context)
		m.giveBackOwed(c)
	}
	m.replyNamed(h, entry.KindCancel, x.NoWait, x.Tag, 0, 0)
	if c != nil && !c.sparesQueue(&m.context) {
		m.autoDelete(c.queue)
	}
}
