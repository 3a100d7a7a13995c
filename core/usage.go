package core

import (
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/sizes"
)

func (x *delayed) countBytes(in *sizes.Stored, n int) {
	bytes := x.vhost.sizeOf(&ready.Ref{Number: x.Number, Size: x.Size, Flags: x.Flags}) + uint64(partsBytes(x.Parts))
	in.CountWaiting(n, bytes, x.Queue == 0 && x.Died == 0, x.Exchange)
}

// storedBytes includes the copies that the commit will make, because a commit cannot wait for its vhost's budget.
func (p *pending) storedBytes() uint64 {
	return (uint64(p.Size) + uint64(partsBytes(p.Parts))) * uint64(max(len(p.Routes), 1))
}

func (q *queue) memory() uint64 {
	c := sizes.Counts{Queues: 1, Consumers: q.consumers.len(), Ready: q.ready.Len(), InFlight: int(q.Unacked), Delayed: q.delayed.len()}
	c.Notes = q.notes.Len()
	if c.Ready > 0 && q.ready.Top().Head().Flags&flagSideData != 0 {
		c.Annotated = c.Ready
	}
	if q.deduplicates() {
		c.Keys = c.Notes
	}
	if q.grouped() {
		c.Members, c.Groups = c.Notes, q.groups.Len()
	}
	return c.Memory()
}

// memory estimates a vhost's memory from its totals, without visiting its queues.
func (v *vhost) memory() uint64 {
	c := sizes.Counts{Queues: v.queues.len(), Consumers: len(v.consumer), Ready: int(v.ready), InFlight: int(v.unacked)}
	c.Delayed, c.Retained, c.Keys = v.delayed.len(), v.retained.len(), v.keys.ofExchanges.len()+v.keys.ofQueues.len()
	return c.Memory()
}

// Stored returns the parts of a vhost's StoredBytes, without the retained messages.
func (m *View) Stored(vhost string) (parts sizes.Stored) {
	if v := m.vhost[vhost]; v != nil {
		parts = v.sizes.Clone()
	}
	return parts
}
