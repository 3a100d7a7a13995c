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
)

// needsPing reports whether a ping should follow some frames, given the time since the last one. It prefers large
// frames, because a narrow link is idle whenever a waiting client's next small frame leaves.
func needsPing(frames []Frame, since time.Duration) bool {
	const packetBytes = 1400
	isLarge := func(f Frame) bool { return f.size() >= packetBytes }
	return since >= 2*busyPingEvery || (since >= busyPingEvery && slices.ContainsFunc(frames, isLarge))
}

// roundTrips are the times that the pings of a bulk connection have taken.
type roundTrips struct {
	mu       sync.Mutex
	measured bool
	shortest time.Duration // on this connection, which is the distance to the peer
	longest  time.Duration // of the pings since the last call of excess, or else the last such value
	read     bool          // excess has returned longest
}

func (r *roundTrips) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.measured = false
}

func (r *roundTrips) add(took time.Duration) {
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
}

func (r *roundTrips) excess() (wait time.Duration, measured bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.read = true
	return r.longest - r.shortest, r.measured
}

// stamp returns the time for a ping's flags, which is never 0.
func (t *Transport) stamp() uint64 {
	return uint64(time.Since(t.began).Milliseconds()+1) << pingFlagBits
}

func (p *pipe) notePong(flags uint64) {
	if sent := flags >> pingFlagBits; sent != 0 {
		p.trips.add(time.Duration(p.t.stamp()>>pingFlagBits-sent) * time.Millisecond)
	}
}

// Delay returns how long data has waited on the best path to a peer since the last call, beyond that path's
// distance. A fault of this node's own network delays all its paths. With fewer than two, the fault could be at
// either end, so measured is false.
func (t *Transport) Delay() (wait time.Duration, measured bool) {
	var waits []time.Duration
	for _, id := range t.peerIDs() {
		if p := t.peer(id); p != nil {
			if wait, measured := p.bulk.trips.excess(); measured {
				waits = append(waits, wait)
			}
		}
	}
	if len(waits) < 2 {
		return 0, false
	}
	return slices.Min(waits), true
}

// Traffic returns the bytes of all frames that this node has sent and received, without snapshots.
func (t *Transport) Traffic() uint64 { return t.traffic.Load() }
