package replication

import "time"

const (
	// slewDivisor limits how fast a clock is slewed: by at most 1 % of the time that passes.
	slewDivisor = 100
	// clockWaitElections is how many election timeouts the first leader after a start waits for a
	// majority's clocks.
	clockWaitElections = 5
)

// stampClock makes the timestamps of a group's entries from the node's monotonic clock. All offsets
// in this file are Unix microseconds minus the monotonic clock's microseconds.
type stampClock struct {
	offset int64
	at     time.Duration // monotonic time of the last slew
	known  bool          // offset is valid; false in a new cluster before its first entry
	live   bool          // a leader need not wait for the voters' clocks; see awaitsClocks
	agreed agreement     // the time according to the voters, as of the last tick
}

// observe makes sure that no later entry gets a timestamp below stampMillis.
func (c *stampClock) observe(stampMillis int64, mono time.Duration) {
	if stampMillis > 0 { // stamps are rounded up, so this is the earliest time that gives stampMillis
		c.offset = max(c.offset, stampMillis*1000-999-mono.Microseconds())
		c.known = true
	}
}

// slew stores the voters' agreed time, and slows the clock down if it is ahead of a majority's
// clocks.
func (c *stampClock) slew(a agreement, mono time.Duration) {
	if a.known && c.offset > a.latest {
		c.offset = max(a.latest, c.offset-(mono-c.at).Microseconds()/slewDivisor)
	}
	c.agreed = a
	c.at = mono
}

// target returns the offset from the monotonic clock that the group's clock has once it has jumped
// to the time that a majority's clocks have reached.
func (c *stampClock) target() int64 {
	if c.agreed.known {
		return max(c.offset, c.agreed.earliest)
	}
	if !c.known {
		return c.agreed.own
	}
	return c.offset
}

// stamp returns the timestamp (Unix ms) for an entry made now, and the distance by which this call
// has moved the clock forward to the voters' time. It rounds up, so that no entry is dated before
// its commands were sent.
func (c *stampClock) stamp(mono time.Duration) (stampMillis int64, jump time.Duration) {
	to := c.target()
	if c.known {
		jump = micros(to - c.offset)
	}
	c.offset = to
	c.known = true
	return (to + mono.Microseconds() + 999) / 1000, jump
}

func micros(n int64) time.Duration { return time.Duration(n) * time.Microsecond }

// tickClock brings the group's clock up to date with the voters' clocks.
func (g *Group) tickClock() {
	a := g.env.clocks.agree(g.members.raft.GetVoters())
	a.known = a.known && !g.env.opts.Offline
	g.clock.slew(a, g.env.mono())
	g.clockOffset.Store(g.clock.target())
}

// awaitsClocks reports whether the leader must wait for the voters' clock readings before it
// timestamps entries. After the whole group was down, its clock is behind until then, so an entry
// would be dated too early, and its messages would expire early.
func (g *Group) awaitsClocks() bool {
	if g.clock.live || g.standby || g.env.opts.Offline {
		return false
	}
	g.tickClock()
	if !g.clock.agreed.known {
		if g.env.mono()-g.lead.since < clockWaitElections*g.env.electionTime() {
			return true
		}
		g.logger.Warn("a majority's clocks are unknown: cluster time continues from its last entry")
	}
	g.clock.live = true
	return false
}

// stampNow returns the timestamp for an entry that the leader makes now.
func (g *Group) stampNow() int64 {
	stamp, jump := g.clock.stamp(g.env.mono())
	if jump > SkewMax {
		g.logger.Info("cluster time steps forward to a majority's clocks", "step", jump.Round(time.Millisecond).String())
	}
	return max(stamp, g.last.stamp)
}

// Now returns the group's time: the stamp that an entry would get if this node were the leader. Use
// it instead of the wall clock for decisions that concern the cluster. Safe from any goroutine.
func (g *Group) Now() time.Time {
	return time.UnixMicro(g.clockOffset.Load() + g.env.mono().Microseconds())
}
