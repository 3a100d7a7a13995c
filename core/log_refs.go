package core

import (
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// Live returns the number and total size of references to content in the entries from <= index <
// to. Ready messages, deliveries and parts of large messages count; a record in three queues counts
// three times. It is cheap because it uses buckets of 16 entries, so it may overcount at both ends,
// but never undercounts. Buckets entirely below the floor count as zero.
func (m *View) Live(from, to uint64) (references int, bytes int64) { return m.live.Between(from, to) }

// Contents visits the message contents that the state refers to in a range of log entries, once per
// reference: a record that three queues hold is visited three times. Unlike Live it is exact, and
// takes time proportional to the state.
func (m *View) Contents(from, to uint64, visit func(loc message.Loc, size uint32)) {
	if from >= to {
		return
	}
	m.contents(func(loc message.Loc, size uint32) {
		if i := loc.Index(); from <= i && i < to {
			visit(loc, size)
		}
	})
}

func (m *View) contents(visit func(loc message.Loc, size uint32)) {
	m.contentsWith((*vhost).eachDelayed, visit)
}

// contentsWith is like contents, but has only the delayed messages that eachDelayed visits.
func (m *View) contentsWith(eachDelayed func(*vhost, func(*delayed)), visit func(loc message.Loc, size uint32)) {
	parts := func(list []message.Part) {
		for i := range list {
			visit(list[i].Loc, list[i].Size)
		}
	}
	for _, v := range m.vhosts {
		for q := range v.queues.all() {
			q.ready.Each(func(r ready.Ref) { visit(message.Loc(r.Loc), r.Size) })
		}
		for _, x := range v.pendingPurges {
			x.list.Each(func(r ready.Ref) { visit(message.Loc(r.Loc), r.Size) })
		}
		eachDelayed(v, func(x *delayed) { x.visit(visit) })
		v.eachStored(func(x *storedMessage) { x.visit(visit) })
		v.eachDeferred(func(x *deferredCommand) { x.visit(visit) })
		if v.pulls != nil {
			v.pulls.visit(visit)
		}
		for _, t := range v.contents.list {
			parts(t.Parts)
		}
	}
	m.sessions.each(func(s *session) {
		for _, p := range s.transcript.allPages() {
			parts(p.Contents)
		}
		for _, h := range s.channels {
			h.flight.Each(func(_ uint64, r *ledger.Record) { visit(message.Loc(r.Loc), r.Size) })
			parts(h.Parts)
			for i := range h.Pending {
				h.Pending[i].visit(visit)
			}
		}
	})
}

// SetFloor says that the content of entries below index was moved out of the log: from now on each
// reference to it that begins or ends is kept for TakeReferences. The floor never goes down.
func (m *Machine) SetFloor(index uint64) { m.live.SetFloor(index) }

// WatchReferences makes TakeReferences cover the entries below an index, while their content is being
// moved out of the log. Unlike SetFloor, a later call can undo it.
func (m *Machine) WatchReferences(below uint64) { m.live.Watch(below) }

// ReferencesAdded returns how many references to content this replica has loaded or added.
func (m *Machine) ReferencesAdded() uint64 { return m.live.Added }

// TakeReferences reports the references to evacuated content that were added and removed since the
// last call. Additions come first, so that a content that passes from one message to another never
// appears unreferenced.
func (m *Machine) TakeReferences(begun, ended func(message.Loc)) { m.live.TakeChanges(begun, ended) }
