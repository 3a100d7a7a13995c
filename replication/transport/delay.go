package transport

import (
	"slices"
	"sync"
	"time"
)

const (
	// A connection with traffic also sends a ping this often, because a lost packet delays only what follows it soon.
	busyPingEvery = 300 * time.Millisecond
	// A ping's time follows its flags, in milliseconds since the transport's start. The pong repeats it.
	pingFlagBits = 8

	// A ping is late if it takes this much longer than the connection's fastest. TCP repeats a lost packet after 200 ms.
	lateBy = 150 * time.Millisecond
	// A path is lossy while two of its urgent pings have been late within this time. One pause of a process makes only one late.
	lossyFor = 20 * time.Second
)

// needsPing reports whether a ping should follow some frames, given the time since the last one. It prefers large
// frames, because a narrow link is idle whenever a waiting client's next small frame leaves.
func needsPing(frames []Frame, since time.Duration) bool {
	const packetBytes = 1400
	isLarge := func(f Frame) bool { return f.size() >= packetBytes }
	return since >= 2*busyPingEvery || (since >= busyPingEvery && slices.ContainsFunc(frames, isLarge))
}

// roundTrips are the times that the pings of a connection have taken.
type roundTrips struct {
	mu       sync.Mutex
	measured bool
	shortest time.Duration // on this connection, which is the distance to the peer
	longest  time.Duration // of the pings since the last call of excess, or else the last such value
	read     bool          // excess has returned longest
	previous time.Duration // what the last call of excess has found

	late, lateBefore time.Time // when the last two late pings were answered, also on earlier connections
}

func (r *roundTrips) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.measured = false
	r.previous = 0
}

// add notes a ping, and reports whether it is late.
func (r *roundTrips) add(took time.Duration) (late bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.measured || took < r.shortest {
		r.shortest = took
	}
	if !r.measured || r.read || took > r.longest {
		r.longest = took
	}
	r.measured = true
	r.read = false
	late = took-r.shortest >= lateBy
	if now := time.Now(); late && now.Add(-took).After(r.late) { // pings that were held up together count once
		r.lateBefore = r.late
		r.late = now
	}
	return late
}

func (r *roundTrips) distance() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.shortest
}

func (r *roundTrips) lossy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.lateBefore) < lossyFor
}

func (r *roundTrips) lateWithin(d time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.late) < d
}

// excess returns the longest wait since the call before the last. A path that loses a tenth of its packets is punctual
// in many a single second.
func (r *roundTrips) excess() (wait time.Duration, measured bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.read = true
	if !r.measured {
		return 0, false
	}
	wait = max(r.longest-r.shortest, r.previous)
	r.previous = r.longest - r.shortest
	return wait, true
}

// stamp returns the time for a ping's flags, which is never 0.
func (t *Transport) stamp() uint64 {
	return uint64(time.Since(t.began).Milliseconds()+1) << pingFlagBits
}

func (p *pipe) notePong(flags uint64) {
	sent := flags >> pingFlagBits
	if sent != 0 && p.trips.add(time.Duration(p.t.stamp()>>pingFlagBits-sent)*time.Millisecond) {
		p.t.lastLate.Store(new(time.Now()))
		p.noteLate()
	}
}

// pingInterval returns the time between a connection's regular pings. After a late ping to any peer, all paths are
// probed more often. Otherwise a path between two followers would have too few pings to show that it is as lossy as the leader's.
func (p *pipe) pingInterval() time.Duration {
	if late := p.t.lastLate.Load(); p.role == roleUrgent && late != nil && time.Since(*late) < lossyFor {
		return probeEvery
	}
	return pingEvery
}

// Delay returns how long data has waited on the best path to a peer since the call before the last, beyond that
// path's distance. A fault of this node's own network delays all its paths. With fewer than two, the fault could be at
// either end, so measured is false.
func (t *Transport) Delay() (wait time.Duration, measured bool) {
	var waits []time.Duration
	for _, id := range t.peerIDs() {
		if p := t.peer(id); p != nil {
			data, hasData := p.bulk.trips.excess()
			small, hasSmall := p.urgent.trips.excess()
			if hasData || hasSmall {
				waits = append(waits, max(data, small))
			}
		}
	}
	if len(waits) < 2 {
		return 0, false
	}
	return slices.Min(waits), true
}

// Lossy reports whether even small packets are often late, on the path to every peer that answers. Unlike Delay, that
// does not depend on the amount of data that this node sends.
func (t *Transport) Lossy() (lossy bool) {
	for _, id := range t.peerIDs() {
		switch p := t.peer(id); {
		case p == nil:
		case p.urgent.trips.lossy():
			lossy = true
		case p.answeredSince(time.Now().Add(-silenceMax)):
			return false
		}
	}
	return lossy
}

// Traffic returns the bytes of all frames that this node has sent and received, without snapshots.
func (t *Transport) Traffic() uint64 { return t.traffic.Load() }
