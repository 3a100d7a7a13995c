package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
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
	// strandedMillis is how long the clients of a silent node may wait for it: two heartbeats of the usual length.
	strandedMillis = 120_000
	// giveUpMillis is the time after a stall in which a lost connection counts as its result.
	giveUpMillis = 3000
)

func checkInterval(wait int64) int64 {
	return min(max(wait/checksPerWait, shortCheckMillis), longCheckMillis)
}

// vhostDelays is the part of a vhost's row that measures delays. Durations are in milliseconds, and only rise.
type vhostDelays struct {
	Downtime int64 // the total time in which the vhost did not serve
	Stopped  int64 // the stamp since which a move has suspended it; 0 while it serves

	// Lag is the total time, up to the stamp LagCounted, in which messages were behind their schedule.
	// They stay behind until LagEnds, and while the vhost is hindered.
	Lag, LagCounted, LagEnds int64

	// Invariant: the number of the vhost's sessions that have a WaitBegan.
	WaitingClients uint32
	WaitEnded      int64 // the stamp at which a wait or an alarm last ended; in the future after the loss of a node
	Alarmed        bool  // a replica has a resource alarm

	BurstEnds int64 // see expectBurst
	HoldEnds  int64 // in service time; 0 unless a deferred command has waited for overdue messages
}

func (d *vhostDelays) code(c *codec.Coder) {
	c.I64(&d.Downtime)
	c.I64(&d.Stopped)
	c.I64(&d.Lag)
	c.I64(&d.LagCounted)
	c.I64(&d.LagEnds)
	c.U32(&d.WaitingClients)
	c.I64(&d.WaitEnded)
	c.Bool(&d.Alarmed)
	c.I64(&d.BurstEnds)
	c.I64(&d.HoldEnds)
}

// sessionDelays is the part of a session's row that measures delays.
type sessionDelays struct {
	Excused   int64 // the vhost's Downtime that the session's timers have allowed for
	WaitBegan int64 // the stamp since which its node keeps the client waiting; 0 if it does not
	Renewed   int64 // the stamp at which the last wait ended, or the session's expiry was restarted
}

func (d *sessionDelays) code(c *codec.Coder) {
	c.I64(&d.Excused)
	c.I64(&d.WaitBegan)
	c.I64(&d.Renewed)
}

// WatchesStalls reports whether the group has applied an entry.WatchStalls.
func (m *View) WatchesStalls() bool { return m.header.WatchesStalls }

func (m *Machine) applyWatchStalls(x *entry.WatchStalls) {
	if !m.has(feature.FairTimers) {
		return
	}
	m.header.WatchesStalls = true
	m.touch(&m.header)
	m.noteAlarms()
	for _, v := range m.vhosts {
		if x.Silence && !v.suspended() { // the node's clients can neither acknowledge nor declare
			v.hinderUntil(&m.context, m.header.Stamp+burstMillis)
			v.expectBurst(&m.context, m.header.Stamp)
		}
	}
}

// askForCheck makes a Tick due soon after a batch of clients. While nothing commits, the leader still stamps
// their entries, but proposes no second Tick. Only the missing Tick then shows the stall. A relaxed entry waits for no
// disk, and a Tick would make the next ones wait.
func (m *Machine) askForCheck() {
	if m.header.WatchesStalls && m.header.Unchecked == 0 && !m.relaxed {
		m.header.Unchecked = m.header.Stamp
		m.touch(&m.header)
	}
}

func (m *Machine) noteCheck() {
	if m.header.Unchecked != 0 {
		m.header.Unchecked = 0
		m.touch(&m.header)
	}
}

// noteDowntime counts the time up to a new entry as downtime, if a Tick is late or the group is fenced.
func (m *Machine) noteDowntime(stamp int64) {
	h := &m.header
	if !h.WatchesStalls {
		return
	}
	from := h.Stamp
	switch due := m.nextTick(m.fence); {
	case m.fence.Fenced:
	case due == 0:
		m.noteCheck()
		return
	case h.Unchecked != 0 && stamp-h.Unchecked > shortCheckMillis+stallMillis:
		from = max(h.Unchecked, h.StallEnded)
	case stamp-max(due, h.Stamp) <= stallMillis:
		return
	}
	h.StallEnded = stamp
	for _, v := range m.vhosts {
		if v.Stopped == 0 { // noteSuspension counts the rest
			v.Downtime += stamp - from
			v.expectBurst(&m.context, stamp)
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
		v.expectBurst(&m.context, m.header.Stamp)
		m.noteAlarm(v)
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

func (v *vhost) serviceTime() int64 { return v.header.Stamp - v.Downtime }

// hindered reports whether the broker may be keeping any client of the vhost from its work.
func (v *vhost) hindered() bool { return v.hinderedSince(v.header.Stamp) }

func (v *vhost) hinderedSince(stamp int64) bool {
	return v.WaitingClients > 0 || v.Alarmed || v.WaitEnded > stamp
}

// totalLag returns Lag as of now.
func (v *vhost) totalLag() int64 {
	end := v.header.Stamp
	if !v.hindered() {
		end = min(end, max(v.LagEnds, v.WaitEnded))
	}
	return v.Lag + max(end-v.LagCounted, 0)
}

// noteLag records that a vhost's messages are behind their schedule, and that their work continues
// after a number of milliseconds.
func (v *vhost) noteLag(cx *context, millis int64) {
	if cx.has(feature.FairTimers) {
		v.countLag(cx)
		v.LagEnds = max(v.LagEnds, cx.header.Stamp+millis+stallMillis) // a later Tick counts as downtime
	}
	if v.inBurst() || v.Alarmed {
		v.expectBurst(cx, cx.header.Stamp+millis)
	}
}

// countLag must precede each change of what totalLag depends on.
func (v *vhost) countLag(cx *context) {
	v.Lag = v.totalLag()
	v.LagCounted = cx.header.Stamp
	cx.touch(v)
}

// hinderUntil records that a vhost's clients are hindered up to a stamp.
func (v *vhost) hinderUntil(cx *context, stamp int64) {
	v.countLag(cx)
	v.WaitEnded = max(v.WaitEnded, stamp)
}

// noteAlarm brings a vhost's Alarmed up to date.
func (m *Machine) noteAlarm(v *vhost) {
	if alarmed := m.shortOf(alarmMemory | alarmDisk); alarmed != v.Alarmed && !v.suspended() && m.has(feature.FairTimers) {
		v.hinderUntil(&m.context, m.header.Stamp)
		v.Alarmed = alarmed
	}
}

// noteStranded records that a session's node has fallen silent. Its client may not know that yet.
func (s *session) noteStranded(cx *context) {
	if cx.header.WatchesStalls && s.Draining != entry.PauseAll {
		s.vhost.hinderUntil(cx, cx.header.Stamp+strandedMillis)
	}
}

// mayHaveGivenUp reports whether the broker's delay may be why a client has dropped its connection.
func (s *session) mayHaveGivenUp() bool {
	h := s.vhost.header
	return s.WaitBegan != 0 || (h.StallEnded != 0 && h.Stamp-h.StallEnded < giveUpMillis)
}

func (m *Machine) applyWaiting(x *entry.Waiting) {
	switch s := m.sessionOf(&x.Ref); {
	case s == nil || !s.attached() || !m.has(feature.FairTimers):
	case !x.On:
		s.endWait(&m.context)
	case s.WaitBegan == 0:
		s.vhost.countLag(&m.context)
		s.vhost.WaitingClients++
		s.WaitBegan = max(m.header.Stamp, 1)
		m.touch(s)
	}
}

// endWait ends the wait of a session's client, if there is one, and brings its timers up to date.
func (s *session) endWait(cx *context) {
	s.excuse(cx)
	if s.WaitBegan == 0 {
		return
	}
	s.vhost.hinderUntil(cx, cx.header.Stamp)
	s.vhost.WaitingClients--
	s.postpone(cx, cx.header.Stamp-s.WaitBegan)
	s.WaitBegan = 0
	s.Renewed = cx.header.Stamp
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

// settlementsWaitUntil is waitsUntil for the consumer timeout. A hung consumer looks like one that
// waits, and an alarm might never end if it kept its deliveries. So an alarm grants only graceMillis.
func (s *session) settlementsWaitUntil() int64 {
	if s.vhost.Alarmed && s.vhost.lines[s.ID] == nil {
		return 0
	}
	return s.waitsUntil()
}
