package replication

import "time"

// Delays says how long a node's work has waited for the node's own parts, other than its disk.
type Delays struct {
	// Scheduling is the longest time by which a timer of the process was late.
	Scheduling time.Duration
	// Network is the wait on the best path to a peer, beyond its distance. It is valid only if HasNetwork is set.
	Network    time.Duration
	HasNetwork bool
	// Lossy is set while even small packets are often late on all paths to the peers.
	Lossy bool
	// Traffic is the total of the bytes that the node has exchanged with its peers.
	Traffic uint64
}

// noteTick records how late a tick is, given the time of the previous one. It returns the time of this tick.
func (n *Node) noteTick(previous time.Duration) time.Duration {
	now := n.mono()
	if late := int64(now - previous - n.opts.TickInterval); late > n.lateness.Load() {
		n.lateness.Store(late)
	}
	return now
}

// TakeDelays returns the delays since its last call. Only one goroutine may call it.
func (n *Node) TakeDelays() Delays {
	d := Delays{Scheduling: time.Duration(n.lateness.Swap(0))}
	if n.wires != nil {
		d.Network, d.HasNetwork = n.wires.Delay()
		d.Lossy = n.wires.Lossy()
		d.Traffic = n.wires.Traffic()
	}
	return d
}
