package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ready"
)

// What a deleted or purged queue, or a deleted vhost, leaves behind is not let go of at once where
// it is much: a million messages would stall everybody else. They are set aside, out of sight,
// which takes no time; Ticks take the remains apart, a bounded amount in each entry.

// pendingPurgeRow is the messages of one lane of a queue that was cleared. They lie in the chunks
// that they were in before, under the queue's id, whether that queue is still there or not.
type pendingPurgeRow struct {
	Queue uint32
	Lane  uint32
	Last  uint32 // newest of the chunks, a local fact; what the queue has got since is in later ones
	First uint64 // number of the first message that is left
}

type pendingPurge struct {
	pendingPurgeRow
	list ready.List
}

func (x *pendingPurgeRow) code(c *rowCoder) {
	c.u32(&x.Queue)
	c.u32(&x.Lane)
	if !c.hashing {
		c.u32(&x.Last)
	}
	c.u64(&x.First)
}

// code fills in what the row says of the remains.
func (v *vhost) code(c *rowCoder) {
	if c.encoding {
		v.Remains = v.Remains[:0]
		for _, x := range v.pendingPurges {
			x.First = x.list.First()
			v.Remains = append(v.Remains, x.pendingPurgeRow)
		}
	}
	v.vhostRow.code(c)
}

// clearQueue drops the ready messages.
func (m *Machine) clearQueue(q *queue) {
	n := q.ready.len()
	q.vhost.ready -= uint64(n)
	if n > m.clearLeft {
		m.setAside(q)
	} else {
		m.clearLeft -= n
		q.ready.each(func(r ready.Ref) {
			m.fingerprint -= readyHash(q, &r)
			m.ends(StepDropped, q.vhost, &r, q.ID, "")
			m.dispose(q.vhost, q, &r)
		})
		q.ready.clear(&m.queuePool)
	}
	q.bytes = 0
	q.bodies = 0
	q.pulled = 0
	m.touch(q)
}

// setAside makes remains of the ready messages.
func (m *Machine) setAside(q *queue) {
	v := q.vhost
	q.ready.detach(func(lane int, list ready.List, last uint32) {
		v.pendingPurges = append(v.pendingPurges, &pendingPurge{pendingPurgeRow{Queue: q.ID, Lane: uint32(lane), Last: last}, list})
	})
	m.touch(v)
	m.drainLater(v)
}

// drainLater has Ticks take a vhost apart, or what was set aside in it.
func (m *Machine) drainLater(v *vhost) {
	at, ok := searchVhost(m.draining, v.Vhost)
	if !ok {
		m.draining = slices.Insert(m.draining, at, v)
	}
}

// drain goes on with that as far as the entry's budget goes.
func (m *Machine) drain() {
	for len(m.draining) > 0 && m.clearLeft > 0 {
		v := m.draining[0]
		m.touch(v)
		if !m.drainPurges(v) || v.Deleted && !m.takeApart(v) {
			return
		}
		m.draining = slices.Delete(m.draining, 0, 1)
	}
}

// drainPurges lets go of what was set aside; false if the budget did not suffice.
func (m *Machine) drainPurges(v *vhost) bool {
	for len(v.pendingPurges) > 0 {
		x := v.pendingPurges[0]
		for ; x.list.Len() > 0; m.clearLeft-- {
			if m.clearLeft <= 0 {
				return false
			}
			r := x.list.Pop(&m.queuePool)
			m.fingerprint -= refHash(v.Vhost, x.Queue, &r)
			m.ends(StepDropped, v, &r, x.Queue, "")
			m.dispose(v, v.queue[x.Queue], &r)
		}
		v.pendingPurges[0], v.pendingPurges = nil, v.pendingPurges[1:]
		v.drained = append(v.drained, x)
	}
	return true
}

// takeApart frees the objects of a deleted vhost, and then the vhost. It reports whether it has
// finished.
func (m *Machine) takeApart(v *vhost) bool {
	if len(v.backlog) > 0 {
		return false
	}
	for ; len(v.queues) > 0; m.clearLeft-- {
		q := v.queues[len(v.queues)-1]
		if m.clearLeft <= 0 || m.sliceSpent() || m.deleteQueueLater(q) {
			return false
		}
		if m.deleteQueue(q); !m.drainPurges(v) || v.tearingDown() {
			return false
		}
	}
	for ; v.delayed.len() > 0; m.clearLeft-- {
		if m.clearLeft <= 0 {
			return false
		}
		x := v.delayed.newest()
		m.endDelay(x)
		m.live.removeParts(x.Parts)
		r := x.ref()
		m.dispose(v, nil, &r)
	}
	for ; len(v.exchanges) > 0; m.clearLeft-- {
		x := v.exchanges[len(v.exchanges)-1]
		if m.clearLeft <= 0 || m.sliceSpent() || m.deleteExchangeLater(v, x) {
			return false
		}
		if m.deleteExchange(v, x); v.tearingDown() {
			return false
		}
	}
	v.ranking = nil
	v.operatorRanking = nil
	v.policies = withdraw(m, v.policies, func(*policy) bool { return true })
	v.parameters = withdraw(m, v.parameters, func(*vhostParameter) bool { return true })
	m.endPulls(v)
	at, _ := searchVhost(m.vhosts, v.Vhost)
	m.vhosts = slices.Delete(m.vhosts, at, at+1)
	v.gone = true
	return true
}

// pendingPurgeIn answers the remains that a chunk belongs to, nil if it is the queue's own.
func (v *vhost) pendingPurgeIn(queue, lane, chunk uint32) *pendingPurge {
	for _, x := range v.pendingPurges { // the oldest first: their chunks have the lowest ids
		if x.Queue == queue && x.Lane == lane && chunk <= x.Last {
			return x
		}
	}
	return nil
}

// linkPurges ends the loading of what was set aside.
func (m *Machine) linkPurges(v *vhost) error {
	for _, x := range v.pendingPurges {
		if q := v.queue[x.Queue]; q != nil && q.ready.has(int(x.Lane)) {
			q.ready.lane(int(x.Lane)).Behind(x.Last)
		}
		if x.list.Loaded(x.First); x.list.First() != x.First {
			return fmt.Errorf("%w: the pending purge of queue %d in vhost '%s' should start with message %d, but its stored messages do not",
				ErrRow, x.Queue, v.Name, x.First)
		}
	}
	if len(v.pendingPurges) > 0 && !v.staging() || v.Deleted {
		m.drainLater(v)
	}
	return nil
}

// pendingPurge reports the chunks of what was set aside.
func (c *checkpoint) pendingPurge(v *vhost) {
	for _, list := range [][]*pendingPurge{v.drained, v.pendingPurges} {
		for _, x := range list {
			c.lane(chunkOwner{uint64(v.Vhost), uint64(x.Queue)}, uint64(x.Lane), &x.list)
		}
	}
	v.drained = nil
}
