package nodespeed

import "time"

// Part is the state of one part of a node.
type Part struct {
	Measured bool  `json:"measured,omitempty"`
	Millis   int64 `json:"ms,omitempty"` // the typical wait
	Slow     bool  `json:"slow,omitempty"`
	Avoided  bool  `json:"avoided,omitempty"`
	// Lossy is set for a network in which even small packets are often late, on all of the node's paths.
	Lossy bool `json:"lossy,omitempty"`
	// Shared is set for a slow and lossy network if no other node's is known to be better.
	Shared bool `json:"shared,omitempty"`
}

// Wait returns the typical wait, or 0 if that is not known.
func (p Part) Wait() time.Duration { return time.Duration(p.Millis) * time.Millisecond }

// suspect reports whether the part is slow, or may be about to count as slow. An idle node feels little of a lossy
// network. Without Lossy it would seem faster than the leader, although it would be as slow in the leader's place.
func (p Part) suspect() bool { return p.Slow || p.Lossy || p.Wait() >= slowWait }

// Report is the state of a node's disk, and of its other parts. Nodes send it to each other.
type Report struct {
	Measured   bool  `json:"measured,omitempty"` // false if the node has lately synced too seldom
	SyncMillis int64 `json:"sync_ms,omitempty"`  // the typical duration of a sync
	Slow       bool  `json:"slow,omitempty"`
	// Avoided is set if the node is slow, and another one can take its leaderships and new clients.
	Avoided bool `json:"avoided,omitempty"`
	// Stalled is set while a write has been waiting for several seconds.
	Stalled bool `json:"stalled,omitempty"`

	Scheduling Part `json:"scheduling,omitzero"`
	Network    Part `json:"network,omitzero"`
	Standby    Part `json:"standby,omitzero"` // the wait of this node's confirms
}

// Sync returns the typical duration of a sync, or 0 if that is not known.
func (r Report) Sync() time.Duration { return time.Duration(r.SyncMillis) * time.Millisecond }

func (r Report) disk() Part {
	return Part{Measured: r.Measured, Millis: r.SyncMillis, Slow: r.Slow, Avoided: r.Avoided}
}

func (r Report) scheduling() Part { return r.Scheduling }

func (r Report) network() Part { return r.Network }

// Parts yields each part with its name, in the order in which a publish passes them.
func (r Report) Parts(yield func(name string, part Part) bool) {
	_ = yield("scheduling", r.Scheduling) && yield("disk", r.disk()) && yield("peers", r.Network) && yield("standby", r.Standby)
}

// Limps reports whether any part makes the node leave its leaderships and clients to other nodes.
func (r Report) Limps() bool { return r.Avoided || r.Scheduling.Avoided || r.Network.Avoided }

// Peer is another node whose report is current.
type Peer struct {
	ID     uint64
	Serves bool // it is ready, and is meant to keep replicas
	Report
}

// healthy reports whether the peer could take over work. One with any slow part cannot.
func (p Peer) healthy() bool { return p.Serves && !p.Slow && !p.Scheduling.Slow && !p.Network.Slow }
