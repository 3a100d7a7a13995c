package replication

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// SkewMax is the largest difference between two clocks that still counts as agreement.
const SkewMax = 2 * time.Second

const (
	// nearMicros is a difference between clocks that is too small to matter: network delay, or a
	// correction by NTP.
	nearMicros = 250_000
	// readingLife is how long a silent peer's last clock reading is still used for cluster time.
	readingLife = 90 * time.Second
	// votesKept is how many of a peer's last clock readings are compared to find the least delayed.
	// They span more than an election timeout, so a leader that was paused, and receives them late,
	// still has a timely one.
	votesKept = 4
)

// clockReading is one node's clock, as offsets from this node's monotonic clock (see stampClock). A
// peer's reading is late by the network delay, so it never overstates the peer's time.
type clockReading struct {
	wall  int64
	vote  int64         // the time that the node proposes: its wall clock, less any unconfirmed forward jump
	at    time.Duration // the monotonic time of the reading
	votes []int64       // a peer's last votesKept proposals; vote is the largest, which was delayed least
}

// agreement is the time according to a group's voters, as offsets from this node's monotonic clock.
// With the readings of all three voters, earliest and latest are both the median.
type agreement struct {
	known    bool  // clock readings of a majority are available
	earliest int64 // a majority's clocks have reached this time
	latest   int64 // a majority's clocks have not passed this time
	own      int64 // the time that this node proposes
}

// clocks keeps the readings of this node's and its peers' clocks. Safe from any goroutine.
type clocks struct {
	self uint64
	wall func() time.Time
	mono func() time.Duration

	mu       sync.Mutex
	steady   int64 // the wall clock's offset at the start, slewed towards its present one
	readings map[uint64]clockReading
}

func newClocks(self uint64, wall func() time.Time, mono func() time.Duration) *clocks {
	c := &clocks{self: self, wall: wall, mono: mono}
	at := mono()
	c.steady = wall().UnixMicro() - at.Microseconds()
	c.readings = map[uint64]clockReading{self: {wall: c.steady, vote: c.steady, at: at}}
	return c
}

// refresh reads this node's clock and drops outdated readings. The caller holds mu.
func (c *clocks) refresh() clockReading {
	at := c.mono()
	wall := c.wall().UnixMicro() - at.Microseconds()
	slew := (at - c.readings[c.self].at).Microseconds() / slewDivisor
	if off := wall - c.steady; max(off, -off) <= nearMicros {
		c.steady = wall
	} else {
		c.steady += min(max(off, -slew), slew)
	}
	for id, r := range c.readings {
		if at-r.at > readingLife {
			delete(c.readings, id)
		} else if id != c.self { // accept a forward jump as far as a peer's time confirms it
			c.steady = max(c.steady, min(wall, r.vote))
		}
	}
	own := clockReading{wall: wall, vote: min(wall, c.steady), at: at}
	c.readings[c.self] = own
	return own
}

// own returns this node's wall clock, and the time that it proposes as cluster time, in Unix
// microseconds.
func (c *clocks) own() (wall, vote int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.refresh()
	return r.wall + r.at.Microseconds(), r.vote + r.at.Microseconds()
}

// record stores a peer's wall clock and the time that it proposes as cluster time (vote), in Unix
// microseconds.
func (c *clocks) record(peer uint64, wall, vote int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.readings[peer]
	at := c.mono()
	votes := []int64{vote - at.Microseconds()}
	votes = append(votes, last.votes[:min(len(last.votes), votesKept-1)]...)
	c.readings[peer] = clockReading{wall: wall - at.Microseconds(), vote: slices.Max(votes), votes: votes, at: at}
}

// readAt returns when a peer last reported its clock, or 0.
func (c *clocks) readAt(peer uint64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.readings[peer].at
}

func (c *clocks) forget(peer uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.readings, peer)
}

// agree returns the time on which a majority of the given voters' clocks agrees.
func (c *clocks) agree(voters []uint64) agreement {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := agreement{own: c.refresh().vote}
	votes := make([]int64, 0, 8)
	for _, id := range voters {
		if r, ok := c.readings[id]; ok {
			votes = append(votes, r.vote)
		}
	}
	quorum := len(voters)/2 + 1
	if len(votes) < quorum {
		return a
	}
	slices.Sort(votes)
	a.known = true
	a.earliest = votes[len(votes)-quorum]
	a.latest = votes[quorum-1]
	if a.own > a.earliest && a.own-a.earliest <= nearMicros { // network delay explains the difference, so use this node's time
		a.earliest = a.own
		a.latest = max(a.latest, a.own)
	}
	return a
}

// Clock is a node's wall clock as this node knows it.
type Clock struct {
	Ahead time.Duration // the difference from this node's wall clock; negative if the other clock is behind
}

// Clocks returns the known wall clocks by node, including this node's.
func (n *Node) Clocks() map[uint64]Clock {
	c := n.clocks
	c.mu.Lock()
	own := c.refresh()
	readings := maps.Clone(c.readings)
	c.mu.Unlock()
	all := make(map[uint64]Clock, len(readings))
	for id, r := range readings {
		all[id] = Clock{Ahead: micros(r.wall - own.wall)}
	}
	return all
}
