package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ledger"
)

// settlementList collects settlements that are deferred to later Ticks. Their deliveries are
// reserved with flagGathered, as for a transaction, so that they are neither sent again nor settled
// by a client.
type settlementList struct {
	encoded []byte       // entry.Modify commands
	run     entry.Modify // adjacent deliveries that are not encoded yet; Last is 0 for none
}

func settlementOf(h *channel, x settled) entry.Settle {
	return entry.Settle{Ref: entry.Ref{Session: h.Session, Channel: h.Number},
		Outcome: entry.Outcome(x.Outcome), First: x.First, Last: x.Last}
}

func (l *settlementList) add(m *Machine, x *entry.Modify) {
	m.steps += stepsCommand
	l.encoded = entry.Append(l.encoded, x)
}

// requeue adds a reserved delivery to those to be requeued later. It extends the previous range of
// tags unless skip was called in between.
func (l *settlementList) requeue(h *channel, tag uint64) {
	if l.run.Last == 0 {
		l.run.Settle = settlementOf(h, settled{uint8(entry.Released), tag, tag})
	}
	l.run.First = min(l.run.First, tag)
	l.run.Last = max(l.run.Last, tag)
}

func (l *settlementList) skip(m *Machine) {
	if l.run.Last != 0 {
		l.add(m, &l.run)
		l.run.Last = 0
	}
}

// submit schedules the collected settlements, if any, for later Ticks.
func (l *settlementList) submit(m *Machine, v *vhost, how ending) {
	l.skip(m)
	if len(l.encoded) > 0 {
		m.addTask(v, task{Kind: taskSettle, Ending: how}, l.encoded)
	}
}

// maySettle reports whether the current command's work budget allows it to settle one more
// delivery.
func (m *Machine) maySettle(v *vhost) bool { return !m.sliceSpent() && m.teardownRoom(v) >= 0 }

// requeueWhere requeues the matching deliveries of a channel, at once or in later Ticks. It leaves
// out those that are already reserved for another settlement.
func (m *Machine) requeueWhere(h *channel, how ending, match func(*ledger.Record) bool) {
	var later settlementList
	v := h.session.vhost
	m.cause = causes[how]
	for tag := h.flight.Before(h.LastTag); tag != 0; tag = h.flight.Before(tag - 1) {
		switch r := h.flight.Get(tag); {
		case r.Flags&flagGathered != 0 || !match(r):
			later.skip(m)
		case m.maySettle(v):
			m.giveBack(h, tag, entry.Released)
		default:
			h.mark(&m.context, tag, flagGathered, 0)
			later.requeue(h, tag)
		}
		m.steps += stepsVisit
	}
	m.cause = ""
	later.submit(m, v, how)
}

// commitSettlements applies the settlements of a transaction, at once or, if they are many, in
// later Ticks.
func (m *Machine) commitSettlements(h *channel, list []settled) {
	var later settlementList
	atOnce := int(h.session.reserved)*stepsItem <= m.teardownRoom(h.session.vhost)
	for _, x := range list {
		if atOnce {
			m.settleRange(h, &settlement{settled: x}, flagGathered)
		} else {
			later.add(m, &entry.Modify{Settle: settlementOf(h, x)})
		}
	}
	later.submit(m, h.session.vhost, closed)
}

// dischargeSettlements applies the settlements of an AMQP 1.0 transaction. If they exceed the work
// budget, it reserves their deliveries and leaves them to later Ticks.
func (m *Machine) dischargeSettlements(v *vhost, list []settledOn) {
	room := m.teardownRoom(v)
	for i := range list {
		room -= list[i].steps()
	}
	var later settlementList
	for i := range list {
		x := &list[i]
		if room >= 0 {
			m.settleRemarked(x.on, &settlement{settled: x.settled}, x.Until, x.Remarks, 0)
			continue
		}
		for tag := x.First; tag <= x.Last; tag++ {
			x.on.mark(&m.context, tag, flagGathered, 0)
		}
		later.add(m, &entry.Modify{Settle: settlementOf(x.on, x.settled), Until: x.Until, Remarks: x.Remarks})
	}
	later.submit(m, v, closed)
}

// steps estimates the work of a settlement, including that of merging its annotations with those
// that each message already has.
func (x *settledOn) steps() int {
	each := stepsItem
	if len(x.Remarks) > 0 {
		each += stepsByte * (remarksMax + 2*len(x.Remarks))
	}
	return x.count() * each
}

// settleSlice applies as many deferred settlements as the work budget allows, and reports whether
// none is left.
func (m *Machine) settleSlice(t *deferredCommand) (done bool) {
	m.cause = causes[t.Ending]
	for len(t.Command) > 0 && !m.sliceSpent() {
		var x entry.Modify
		rest, err := entry.Decode(t.Command, &x)
		if h := m.channelBy(x.Session, x.Channel); h != nil && err == nil {
			t.Cursor = m.settlePart(h, &x, max(x.First, t.Cursor))
		} else {
			t.Cursor = 0
		}
		m.steps += stepsCommand
		if t.Cursor == 0 {
			t.Command = rest
		}
	}
	m.cause = ""
	return len(t.Command) == 0
}

// settlePart settles some deliveries of a range, from tag first on. It returns the tag at which
// to continue, 0 at the end of the range.
func (m *Machine) settlePart(h *channel, x *entry.Modify, first uint64) (next uint64) {
	n := m.batchItems()
	if len(x.Remarks) > 0 {
		n = min(n, remarkedTags)
	}
	part := settlement{settled: settled{uint8(x.Outcome), first, x.Last}}
	if x.Last-first >= uint64(n) {
		if beyond := h.flight.After(first, n); beyond != 0 && beyond <= x.Last {
			part.Last = beyond - 1
			next = beyond
		}
	}
	m.settleRemarked(h, &part, x.Until, x.Remarks, flagGathered)
	return next
}
