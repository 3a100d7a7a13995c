package core

import (
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/overtake"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
)

// An overdue message would already have left if the broker had been on time. So it survives the end of its
// queue, and a command that could take its route away waits for it.

const (
	// endedQueue replaces the queue's id in a dead letter that must outlive that queue. No queue has this id.
	endedQueue = math.MaxUint32
	// holdMillis limits the service time for which commands wait. It is below the timeouts of clients, because
	// a command that runs after its client has given up would undo what that client has done since.
	holdMillis = 1000
)

// overdueLane returns a lane whose first message should have been dead-lettered by now, or nil.
func (q *queue) overdueLane() *ready.List {
	for i := 0; q.notes.Len() > 0 && i < q.ready.Count(); i++ {
		lane := q.ready.Lane(i)
		if lane.Len() == 0 {
			continue
		}
		r := lane.Head()
		if at := q.expiresAt(&r); at != 0 && at <= q.vhost.header.Stamp {
			return lane
		}
	}
	return nil
}

// owesLetters reports whether a queue has expired or overflowing messages that it has yet to dead-letter.
func (q *queue) owesLetters() bool {
	if !q.set.DeadLetters || q.vhost.Deleted || !q.vhost.has(feature.FairTimers) {
		return false
	}
	return q.overdueLane() != nil || (q.trims && q.over())
}

// sendOwedLetters dead-letters the overdue messages of a queue that is ending, as far as the work budget allows.
func (m *Machine) sendOwedLetters(q *queue) (done bool) {
	for q.owesLetters() {
		if m.sliceSpent() {
			return false
		}
		var r ready.Ref
		why := annotation.Expired
		if lane := q.overdueLane(); lane != nil {
			r = q.takeFrom(&m.context, lane)
		} else {
			r = q.takeOldestOwn(&m.context)
			why = annotation.MaxLength
		}
		if m.shortOf(alarmMemory | alarmDisk) {
			m.leaveLetter(q, &r, why)
		} else {
			m.deadLetter(q, &r, why)
		}
	}
	return true
}

// leaveLetter turns a message into a dead letter that waits outside its queue. Published at once, the copies
// of such letters could exhaust the memory during an alarm.
func (m *Machine) leaveLetter(q *queue, r *ready.Ref, why annotation.Reason) {
	m.noteDeath(q, r, why)
	x := q.letterOf(&m.context, r, why)
	q.dropNote(&m.context, r)
	x.Flags &^= flagNoted
	x.Queue = endedQueue
	x.Until = x.Died
	m.addDelay(q.vhost, x)
}

// paceLeftLetters lets only a few letters from leaveLetter wait to be read during an alarm, because no pause
// can stop them after that.
func (m *Machine) paceLeftLetters(x *delayed) {
	const few = 32
	const millis = 10
	if v := x.vhost; x.Queue == endedQueue && v.Alarmed && v.toRead >= few {
		v.DelaysResume = max(v.DelaysResume, m.header.Stamp+millis)
		v.noteLag(&m.context, millis)
		m.representDelays(v)
	}
}

// endsRoutes has the kinds of command that can drop an overdue message, or leave it without a destination.
var endsRoutes = [256]bool{
	entry.KindQueueUnbind: true, entry.KindExchangeUnbind: true, entry.KindExchangeDelete: true,
	entry.KindQueueDelete: true, entry.KindQueuePurge: true, entry.KindPolicySet: true, entry.KindPolicyDelete: true,
}

// holdForOverdue reports whether an encoded command must wait for a vhost's overdue messages, and starts
// the time limit of that wait.
func (v *vhost) holdForOverdue(cx *context, command []byte) bool {
	if !cx.header.WatchesStalls || !endsRoutes[command[0]] || v.deadLettering+v.delayed.len() == 0 {
		return false
	}
	if (!cx.isDue(&v.timers.Proxy) && v.toRead == 0) || !v.gainsByWaiting(command) {
		return false
	}
	if v.HoldEnds == 0 {
		v.HoldEnds = v.serviceTime() + holdMillis
		cx.touch(v)
	}
	return v.holdsCommands()
}

// gainsByWaiting exempts most deletions and purges, which would also remove the messages that arrive during
// their wait. A deleted queue sends its own overdue messages.
func (v *vhost) gainsByWaiting(command []byte) bool {
	cmd, _, _ := entry.Next(command) // cannot fail: the command was decoded before
	switch x := cmd.(type) {
	case *entry.QueueDelete:
		return x.IfEmpty
	case *entry.QueuePurge:
		q := v.queueByName[x.Name]
		return q != nil && (q.owesLetters() || q.unread > 0)
	}
	return true
}

func (v *vhost) holdsCommands() bool {
	return v.HoldEnds != 0 && v.serviceTime() < v.HoldEnds
}

// mayPass reports whether a command of a line need not wait behind the vhost's deferred commands. One
// client's wait for overdue messages must not delay the binding that another client makes for later ones.
func (v *vhost) mayPass(line uint64) bool {
	return len(v.deferred) == 0 || (v.holdsCommands() && v.lines[line] == nil && !v.tearingDown())
}

func (v *vhost) listHeld(x *deferredCommand) {
	x.decoded, _, _ = entry.Next(x.Command) // cannot fail: the command was decoded before
	v.held = append(v.held, x)
}

// keepWaiting reports whether the first command of a line must wait for overdue messages, or for a command
// that does. It adds its work to steps.
func (x *deferredCommand) keepWaiting(cx *context, steps *int) bool {
	v := x.vhost
	if v.holdForOverdue(cx, x.Command) {
		*steps += stepsVisit
		if !x.Held {
			x.Held = true
			v.listHeld(x)
			cx.touch(x)
		}
		return true
	}
	if len(v.held) == 0 {
		return false
	}
	*steps += stepsDecode
	cmd, _, _ := entry.Next(x.Command) // cannot fail: the command was decoded before
	return v.followsHeld(cmd, steps)
}

// followsHeld reports whether a command must wait for a held command of another client. If it went ahead, the
// held purge would remove its message, or the held unbind its binding, although it came later. It adds its
// work to steps.
func (v *vhost) followsHeld(later entry.Command, steps *int) bool {
	const compared = 64 // more held commands delay all others, which bounds the work
	switch {
	case len(v.held) == 0 || endsRoutes[later.Kind()]: // two such commands would wait for each other
		return false
	case len(v.held) > compared:
		return true
	}
	*steps += len(v.held) * stepsVisit
	return slices.ContainsFunc(v.held, func(x *deferredCommand) bool { return overtake.Undoes(x.decoded, later) })
}

// lateness returns for how many milliseconds the broker has delayed a dead letter or a delayed message that is
// about to be routed. Only deduplication needs that, so the result is 0 in a vhost without it.
func (v *vhost) lateness(x *delayedRow) int64 {
	retried := x.Died != 0 && x.Until != 0 // it has waited for a route
	if !v.header.WatchesStalls || v.keys.users == 0 || retried {
		return 0
	}
	if late := x.Overdue + v.header.Stamp - max(x.Died, x.Until); late > stallMillis {
		return late
	}
	return 0
}

// overdueFor returns for how long a delay of the broker has kept an expired message in its queue, or 0.
func (q *queue) overdueFor(r *ready.Ref) int64 {
	v := q.vhost
	if v.keys.users == 0 || !v.inBurst() {
		return 0
	}
	return max(v.header.Stamp-q.expiresAt(r), 0)
}
