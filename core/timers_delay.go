package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// This file measures the broker's own delays: a group's downtime, a client's wait and a vhost's lag.
// timers_excuse.go takes them off the timers. TIMERS.md has the rules.

const (
	// stallMillis is the lateness of an entry from which the group counts as having stood still.
	stallMillis = 1000
	// An idle group with a timer applies a Tick after this part of the remaining time. Without those
	// Ticks, a stall that ends before the deadline would look like idleness.
	checksPerWait = 8
	// These are the shortest and the longest time between two such checks.
	shortCheckMillis = 1000
	longCheckMillis  = 60_000
)

func checkInterval(wait int64) int64 {
	return min(max(wait/checksPerWait, shortCheckMillis), longCheckMillis)
}

// vhostDelays is the part of a vhost's row that measures delays. Durations are in milliseconds, and only rise.
type vhostDelays struct {
	Downtime int64 // the total time in which the vhost did not serve
	Stopped  int64 // the stamp since which a move has suspended it; 0 while it serves

	// Lag is the total time, up to the stamp LagCounted, in which messages were behind their schedule.
	// They stay behind until LagEnds, and while any client waits.
	Lag, LagCounted, LagEnds int64

	// Invariant: the number of the vhost's sessions that have a WaitBegan.
	WaitingClients uint32
	WaitEnded      int64 // the stamp at which a client last ceased to wait
}

func (d *vhostDelays) code(c *rowCoder) {
	c.i64(&d.Downtime)
	c.i64(&d.Stopped)
	c.i64(&d.Lag)
	c.i64(&d.LagCounted)
	c.i64(&d.LagEnds)
	c.u32(&d.WaitingClients)
	c.i64(&d.WaitEnded)
}

// sessionDelays is the part of a session's row that measures delays.
type sessionDelays struct {
	Excused   int64 // the vhost's Downtime that the session's timers have allowed for
	WaitBegan int64 // the stamp since which its node keeps the client waiting; 0 if it does not
	Renewed   int64 // the stamp at which the last wait ended, or the session's expiry was restarted
}

func (d *sessionDelays) code(c *rowCoder) {
	c.i64(&d.Excused)
	c.i64(&d.WaitBegan)
	c.i64(&d.Renewed)
}

// WatchesStalls reports whether the group has applied an entry.WatchStalls.
func (m *Machine) WatchesStalls() bool { return m.header.WatchesStalls }

func (m *Machine) applyWatchStalls() {
	if m.has(feature.FairTimers) {
		m.header.WatchesStalls = true
		m.touch(&m.header)
	}
}

// noteDowntime counts the time up to a new entry as downtime, if the entry is late or the group is fenced.
func (m *Machine) noteDowntime(stamp int64) {
	if !m.header.WatchesStalls {
		return
	}
	due := m.nextTick(m.fence)
	late := due != 0 && stamp-max(due, m.header.Stamp) > stallMillis
	if !late && !m.fence.Fenced {
		return
	}
	for _, v := range m.vhosts {
		if v.Stopped == 0 { // noteSuspension counts the rest
			v.Downtime += stamp - m.header.Stamp
			m.touch(v)
		}
	}
}

// noteSuspension counts the time for which a move suspends a vhost as downtime. It follows each change
// of vhost.suspended.
func (m *Machine) noteSuspension(v *vhost) {
	switch {
	case v.suspended() && m.has(feature.FairTimers):
		v.Stopped = m.header.Stamp
	case v.Stopped != 0:
		v.Downtime += max(m.header.Stamp-v.Stopped, 0) // the stamp may be from another group
		v.Stopped = 0
	default:
		return
	}
	v.sessions.each(func(s *session) {
		m.steps += (len(s.channels) + len(s.windows)) * stepsVisit
		for _, h := range s.channels {
			m.schedule(h)
		}
		for _, w := range s.windows {
			m.schedule(w)
		}
	})
}

func (v *vhost) lags() bool { return v.WaitingClients > 0 || v.header.Stamp < v.LagEnds }

// totalLag returns Lag as of now.
func (v *vhost) totalLag() int64 {
	end := v.LagEnds
	if v.lags() {
		end = v.header.Stamp
	}
	return v.Lag + max(end-v.LagCounted, 0)
}

// noteLag records that a vhost's messages are behind their schedule, and that their work continues
// after a number of milliseconds.
func (m *Machine) noteLag(v *vhost, millis int64) {
	if m.has(feature.FairTimers) {
		m.countLag(v)
		v.LagEnds = max(v.LagEnds, m.header.Stamp+millis+stallMillis) // a later Tick counts as downtime
	}
}

// countLag must precede each change of what vhost.lags depends on.
func (m *Machine) countLag(v *vhost) {
	v.Lag = v.totalLag()
	v.LagCounted = m.header.Stamp
	m.touch(v)
}

// waitedSince reports whether any client of the vhost has waited after a stamp.
func (v *vhost) waitedSince(stamp int64) bool { return v.WaitingClients > 0 || v.WaitEnded > stamp }

func (m *Machine) applyWaiting(x *entry.Waiting) {
	switch s := m.sessionOf(&x.Ref); {
	case s == nil || !s.attached() || !m.has(feature.FairTimers):
	case !x.On:
		m.endWait(s)
	default:
		if s.WaitBegan == 0 {
			m.countLag(s.vhost)
			s.vhost.WaitingClients++
			s.WaitBegan = max(m.header.Stamp, 1)
		}
		s.MaySettle = x.MaySettle
		m.touch(s)
	}
}

// endWait ends the wait of a session's client, if there is one, and brings its timers up to date.
func (m *Machine) endWait(s *session) {
	m.excuseSession(s)
	if s.WaitBegan == 0 {
		return
	}
	m.countLag(s.vhost)
	s.vhost.WaitEnded = m.header.Stamp
	s.vhost.WaitingClients--
	m.postponeSession(s, m.header.Stamp-s.WaitBegan)
	s.WaitBegan = 0
	s.MaySettle = false
	s.Renewed = m.header.Stamp
}

// waitsUntil returns 0 unless a session's commands are withheld by its node, or deferred. Otherwise it
// returns the time at which a due timer should look again.
func (s *session) waitsUntil() int64 {
	now := s.vhost.header.Stamp
	switch {
	case s.WaitBegan != 0:
		return now + checkInterval(now-s.WaitBegan)
	case s.vhost.lines[s.ID] != nil && s.vhost.has(feature.FairTimers):
		return now + shortCheckMillis
	}
	return 0
}

// settlementsWaitUntil is waitsUntil for the consumer timeout. A hung consumer must not keep its
// deliveries for a whole alarm, merely because it has published.
func (s *session) settlementsWaitUntil() int64 {
	if s.MaySettle && s.vhost.lines[s.ID] == nil {
		return 0
	}
	return s.waitsUntil()
}
