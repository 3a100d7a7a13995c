package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// Freeing a million messages at once would stall the group. The messages of a large purged or
// deleted queue, or of a deleted vhost, are therefore set aside as a pending purge, which is cheap
// and hides them from clients. Ticks then free a bounded number in each entry.

// pendingPurgeRow describes the messages of one lane of a cleared queue. They stay in their chunks,
// under the queue's id, even if the queue is deleted.
type pendingPurgeRow struct {
	Queue uint32
	Lane  uint32
	Last  uint32 // id of the purge's newest chunk, which is not replicated; later chunks belong to the queue
	First uint64 // number of the first message that is left
}

type pendingPurge struct {
	pendingPurgeRow
	list ready.List
}

func (x *pendingPurgeRow) code(c *codec.Coder) {
	c.U32(&x.Queue)
	c.U32(&x.Lane)
	if !c.Hashing {
		c.U32(&x.Last)
	}
	c.U64(&x.First)
}

// code encodes or decodes the vhost's row. Before encoding, it copies the pending purges into the
// row.
func (v *vhost) code(c *codec.Coder) {
	if c.Encoding {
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
	if m.observer != nil {
		q.ready.Each(func(r ready.Ref) { m.observer.removed(q, r) })
	}
	q.voidKeys()
	if q.grouped() {
		q.groups.Clear()
	}
	n := q.ready.Len()
	q.vhost.ready -= uint64(n)
	if n > m.clearLeft {
		m.setAside(q)
	} else {
		m.clearLeft -= n
		q.ready.Each(func(r ready.Ref) {
			m.fingerprint -= readyHash(q, &r)
			m.dropMessage(q, &r)
		})
		q.ready.Clear(&m.queuePool)
	}
	q.vhost.sizes.RemoveQueued(q.bytes)
	q.bytes = 0
	q.bodies = 0
	q.pulled = 0
	q.dropSlack()
	m.touch(q)
}

// setAside removes a queue's ready messages at once, and leaves freeing them to later Ticks.
func (m *Machine) setAside(q *queue) {
	v := q.vhost
	q.ready.Detach(func(lane int, list ready.List, last uint32) {
		v.pendingPurges = append(v.pendingPurges, &pendingPurge{pendingPurgeRow{Queue: q.ID, Lane: uint32(lane), Last: last}, list})
	})
	m.touch(v)
	m.drainLater(v)
}

// drainLater schedules Ticks to free a deleted vhost, or a vhost's pending purges.
func (m *Machine) drainLater(v *vhost) {
	at, ok := searchVhost(m.draining, v.Vhost)
	if !ok {
		m.draining = slices.Insert(m.draining, at, v)
	}
}

// Purging reports whether messages of a purge or a deletion are still referenced.
func (m *View) Purging() bool { return len(m.draining) > 0 }

// drain frees pending purges and deleted vhosts, one vhost after another, until the entry's budget
// is spent.
func (m *Machine) drain() {
	for done := true; done && len(m.draining) > 0 && m.clearLeft > 0; {
		done = m.drainVhost(m.draining[0])
	}
}

// drainPurges frees a vhost's pending purges, and returns false if the budget ran out.
func (m *Machine) drainPurges(v *vhost) bool {
	for len(v.pendingPurges) > 0 {
		x := v.pendingPurges[0]
		for ; x.list.Len() > 0; m.clearLeft-- {
			if m.clearLeft <= 0 {
				return false
			}
			r := x.list.Pop(&m.queuePool)
			m.fingerprint -= refHash(v.Vhost, x.Queue, &r)
			v.ends(&m.context, StepDropped, &r, x.Queue, "")
			m.dispose(v, v.queue[x.Queue], &r)
		}
		v.pendingPurges[0], v.pendingPurges = nil, v.pendingPurges[1:]
		v.drained = append(v.drained, x)
	}
	return true
}

// pendingPurgeIn returns the pending purge that a chunk belongs to, or nil if it belongs to the
// queue.
func (v *vhost) pendingPurgeIn(queue, lane, chunk uint32) *pendingPurge {
	for _, x := range v.pendingPurges { // the oldest first: their chunks have the lowest ids
		if x.Queue == queue && x.Lane == lane && chunk <= x.Last {
			return x
		}
	}
	return nil
}

// linkPurges finishes loading a vhost's pending purges.
func (m *Machine) linkPurges(v *vhost) error {
	for _, x := range v.pendingPurges {
		if q := v.queue[x.Queue]; q != nil && q.ready.Has(int(x.Lane)) {
			q.ready.Lane(int(x.Lane)).Behind(x.Last)
		}
		x.list.Loaded(&m.queuePool, x.First)
		if x.list.First() != x.First {
			return fmt.Errorf("%w: the pending purge of queue %d in vhost '%s' should start with message %d, but its stored messages do not",
				ErrRow, x.Queue, v.Name, x.First)
		}
	}
	if (len(v.pendingPurges) > 0 && !v.staging()) || v.Deleted {
		m.drainLater(v)
	}
	return nil
}

// pendingPurge adds the changed chunks of a vhost's pending purges to the checkpoint.
func (c *checkpoint) pendingPurge(v *vhost) {
	for _, list := range [][]*pendingPurge{v.drained, v.pendingPurges} {
		for _, x := range list {
			c.lane(codec.ChunkOwner{uint64(v.Vhost), uint64(x.Queue)}, uint64(x.Lane), &x.list)
		}
	}
	v.drained = nil
}
