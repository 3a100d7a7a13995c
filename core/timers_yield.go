package core

import "github.com/understudy-mq/understudy/internal/feature"

// A vhost's timers run in the order of their deadlines. A large backlog that expires, overflows or ends its
// delay would therefore keep all later timers waiting. Instead, unfinished work goes behind the timers that
// are due now.

// readsMillis is the longest time for which a queue's timer waits for the reading of its dead letters.
const readsMillis = 100

// yield lets other timers pass an object whose timer has just run.
func (m *Machine) yield(o timed) {
	if !m.has(feature.PausedGrowth) {
		return
	}
	switch o := o.(type) {
	case *queue:
		m.yieldQueue(o)
	case *delayed:
		m.yieldDelays(o.vhost)
	}
}

func (g *groupWide) isDue(t *timer) bool { return t.At != 0 && t.At <= g.header.Stamp }

func (m *Machine) yieldQueue(q *queue) {
	switch {
	case !m.isDue(&q.timer):
	case m.awaitsReads(q):
		m.setNextTurn(q, m.header.Stamp+readsMillis)
		q.vhost.noteLag(&m.context, readsMillis)
	default:
		m.setNextTurn(q, m.header.Stamp)
	}
}

func (m *Machine) yieldDelays(v *vhost) {
	if m.turnSpent() && m.isDue(&v.delays.Proxy) {
		v.DelaysResume = m.header.Stamp
		m.touch(v)
		m.representDelays(v)
	}
}

func (m *Machine) setNextTurn(q *queue, at int64) {
	if q.NextTurn != at && !q.gone {
		q.NextTurn = at
		m.touch(q)
		m.schedule(q)
	}
}

// awaitsReads reports whether a queue must make no more dead letters until the leader has read some.
// A queue leaves as much of the vhost's limit free as it takes, so that other queues get their share.
func (m *Machine) awaitsReads(q *queue) bool {
	if !m.has(feature.PausedGrowth) {
		return q.vhost.toRead >= m.unreadLimit()
	}
	return q.unread > 0 && int(q.unread) >= m.unreadLimit()-q.vhost.toRead
}

// wakeAfterRead ends a queue's wait for reads if it has room again. q is nil if the queue was deleted.
func (m *Machine) wakeAfterRead(q *queue) {
	if q != nil && q.NextTurn > m.header.Stamp && !m.awaitsReads(q) {
		m.setNextTurn(q, m.header.Stamp)
	}
}
