package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/lists"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// A message that its consumers requeue again and again may block its queue for ever. This file finds
// such messages for the operator. The findings are not replicated state, and no command reads them.

const (
	loopRequeues = 100            // from this many requeues on, a message loops
	loopsKept    = 16             // the queues of a group whose loops are reported
	loopPauseMax = 10 * 60 * 1000 // the longest time between two requeues of a loop, in milliseconds
	loopLasts    = 30 * 1000      // the shortest time for which a loop is reported after a requeue
)

// Loop describes a message that is redelivered without end.
type Loop struct {
	Vhost, Queue string
	Quorum       bool   // the queue is a quorum queue
	Limited      bool   // the queue has a delivery limit, but the requeues do not count towards it
	Requeues     uint32 // how often the message was requeued, at least
	Until        int64  // when the loop counts as ended unless the message is requeued again, Unix ms
	Number       uint64 // the message's number
}

// loop is a queue's search for a looping message. A classic queue does not count the requeues of each
// message, so the search follows one suspect at a time.
type loop struct {
	queue *queue

	suspect uint64 // the message's number
	times   uint32 // its requeues since it became the suspect
	seen    int64  // the time of its last requeue
	timeout int64  // for how long it stays the suspect without a requeue

	number   uint64 // as in Loop
	requeues uint32 // as in Loop
	found    int64  // the last requeue of a looping message
	until    int64  // as in Loop
}

// loop returns the queue's search, and creates it if necessary.
func (q *queue) loop() *loop {
	v := q.vhost
	if v.loops == nil {
		v.loops = map[uint32]*loop{}
	}
	if v.loops[q.ID] == nil {
		v.loops[q.ID] = &loop{queue: q}
	}
	return v.loops[q.ID]
}

// follow notes a requeue, and returns the number of the message's requeues that the search has seen.
// Its timeout doubles with each new suspect, and so grows to the period of a loop of any number of
// messages. It starts again from 0 once it has been exhausted at its maximum.
func (l *loop) follow(number uint64, now int64) uint32 {
	if pause := now - l.seen; number != l.suspect {
		switch {
		case pause < l.timeout:
			return 0
		case pause >= loopPauseMax:
			l.timeout = 0
		}
		l.timeout = min(2*l.timeout+1, loopPauseMax)
		l.suspect = number
		l.times = 0
	}
	l.seen = now
	l.times = addCounts(l.times, 1)
	return l.times
}

// watchForLoop notes that a message is requeued. failed says that this counts as a failed delivery.
func (m *Machine) watchForLoop(q *queue, r *ready.Ref, failed bool) {
	if failed && q.deliveryLimit() != none {
		return // the limit ends this loop
	}
	l, now := q.loop(), m.header.Stamp
	requeues := max(l.follow(r.Number, now), q.acquired(r))
	if requeues < loopRequeues {
		return
	}
	l.until = now + loopLasts
	if pause := now - l.found; pause < loopPauseMax {
		l.until += 2 * pause
	}
	l.number = r.Number
	l.requeues = requeues
	l.found = now
	m.listLoop(l)
}

// listLoop adds a loop to those that are reported. If there are too many, it replaces the one that ends
// first.
func (m *Machine) listLoop(l *loop) {
	if slices.Contains(m.looping, l) {
		return
	}
	if len(m.looping) == loopsKept {
		first := slices.MinFunc(m.looping, func(a, b *loop) int { return cmp.Compare(a.until, b.until) })
		lists.Take(&m.looping, slices.Index(m.looping, first))
	}
	m.looping = append(m.looping, l)
}

// Loops returns the queues in which a message was lately seen to loop, at most 16. A loop has ended if
// its Until has passed.
func (m *View) Loops() (list []Loop) {
	for _, l := range m.looping {
		if q := l.queue; !q.gone && !q.vhost.hidden() {
			list = append(list, Loop{
				Vhost: q.vhost.Name, Queue: q.Name, Quorum: q.set.Quorum, Limited: q.deliveryLimit() != none,
				Requeues: l.requeues, Until: l.until, Number: l.number,
			})
		}
	}
	return list
}
