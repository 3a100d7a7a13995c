package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// An alarm blocks publishers, but expiry, overflow and the end of a delay make new messages without them.
// While a replica is short of memory or disk, their source pauses for a second after each message whose copies
// pile up. The next message then finds out whether the alarm has ended, or consumers have made room. Messages
// whose destinations are consumed never pause, so the consumers can end the alarm.

const (
	alarmMemory = 1 // the bits of entry.NodeAlarm
	alarmDisk   = 2
	pauseMillis = 1000

	// copiesOfADelay is the number of copies that fit into the memory of a delayed message.
	copiesOfADelay = 2
)

// letterPause is the part of a queue's row that pauses its expiry and overflow.
type letterPause struct {
	LettersResume int64 // the time at which the queue's timer ends the pause; 0 for no pause

	// LettersMultiply is set if several copies of each dead letter pile up. Otherwise the messages that keep
	// a consumer waiting still expire, because each frees about as much memory as its dead letter takes.
	LettersMultiply bool

	NextTurn int64 // the queue's timer does not run before this time; see yieldQueue
}

// code encodes or decodes the pause. more says that further fields follow.
func (p *letterPause) code(c *codec.Coder, more bool) {
	c.I64(&p.LettersResume)
	c.Bool(&p.LettersMultiply)
	if c.Tail(p.NextTurn != 0 || more) {
		c.I64(&p.NextTurn)
	}
}

func (p *letterPause) lettersPaused() bool { return p.LettersResume != 0 }

// shortOf reports whether a node with a replica has one of the alarms.
func (m *Machine) shortOf(alarms uint8) bool {
	return slices.ContainsFunc(m.nodes, func(n *node) bool { return n.Alarms&alarms != 0 }) && m.has(feature.PausedGrowth)
}

// piledCopies returns how many copies of a message lengthen a backlog during an alarm.
func (m *Machine) piledCopies(v *vhost, routes []uint32) int {
	if !m.shortOf(alarmMemory | alarmDisk) {
		return 0
	}
	m.steps += len(routes) * stepsVisit
	return countQueues(v, routes, func(q *queue) bool {
		if q.stream != nil { // it stores the body again
			return m.shortOf(alarmDisk)
		}
		if q.usesSlack() { // an alarm limits slack, and a pause would keep the source's backlog and with it the alarm
			return false
		}
		dropsAnother := q.trims && !q.set.DeadLetters && q.over()
		return (q.ready.Len()-1)*len(routes) > m.bounds.pile && !dropsAnother
	})
}

// pauseAfterLetter pauses the source of a dead letter if necessary. The letter has entered the queues in
// routes, and a number of its copies wait as delayed messages.
func (m *Machine) pauseAfterLetter(v *vhost, x *delayedRow, routes []uint32, delayed int) {
	piled := m.piledCopies(v, routes)
	if v.delayed.len() > m.bounds.pile && m.shortOf(alarmMemory|alarmDisk) {
		piled += delayed
	}
	if x.Until != 0 || x.Queue == endedQueue { // its own timer has tried it again
		m.pauseDelays(v, piled)
		return
	}
	why := annotation.Reason(x.Reason)
	if piled == 0 || (why != annotation.Expired && why != annotation.MaxLength) {
		return
	}
	if q := v.queue[x.Queue]; q != nil {
		if !q.lettersPaused() {
			q.LettersResume = m.header.Stamp + pauseMillis
			v.noteLag(&m.context, pauseMillis)
		}
		q.LettersMultiply = q.LettersMultiply || piled > 1
		m.touch(q)
		m.schedule(q)
	}
}

// resumeLetters ends a queue's pause if its time is up.
func (q *queue) resumeLetters(cx *context) {
	if q.lettersPaused() && q.LettersResume <= cx.header.Stamp {
		q.letterPause = letterPause{}
		cx.touch(q)
	}
}

// pauseDelays pauses a vhost's delayed messages if the piled copies of one take more memory than it did.
func (m *Machine) pauseDelays(v *vhost, piled int) {
	if piled > copiesOfADelay {
		v.DelaysResume = m.header.Stamp + pauseMillis
		v.noteLag(&m.context, pauseMillis)
		m.touch(v)
		m.representDelays(v)
	}
}

// unreadLimit returns how many dead letters of a vhost may wait to be read. All of them pass between two
// pauses, and their reads take log space, so a disk alarm allows only a few.
func (m *Machine) unreadLimit() int {
	const few = 32
	if m.shortOf(alarmDisk) {
		return min(m.bounds.unread, few)
	}
	return m.bounds.unread
}
