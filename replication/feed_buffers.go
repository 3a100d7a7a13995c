package replication

import "slices"

const (
	// feedBufferBytesMax limits the effects (confirms and deliveries) that a replica keeps for the
	// clients of one other node.
	feedBufferBytesMax = 32 << 20
	// fedEntryBytes is the approximate memory of a fedEntry without its effects.
	fedEntryBytes = 64
	// feedBytes is the size at which a frame of effects for a node without a replica is full.
	feedBytes = 1 << 20
)

// fedEntry is the effects (confirms and deliveries) of one log entry for the clients of one node.
type fedEntry struct {
	index   uint64
	effects []byte
	bodies  []byte // message bodies; only the first transmission carries them
}

// feedBuffer holds the effects (confirms and deliveries) for another node's clients that the node
// has not acknowledged.
type feedBuffer struct {
	// since is the index after which the buffer has all effects. It rises when the node acknowledges
	// effects, and when the oldest ones are dropped to stay within feedBufferBytesMax. A request for
	// earlier effects gets the response that they are lost.
	since   uint64
	entries []fedEntry // sorted by index; entries without effects for the node are left out
	bytes   int        // the approximate memory of entries, without message bodies

	subscribed bool       // the node has asked this replica to send it the effects
	sent       uint64     // the last index that was sent; a request to restart moves it back
	told       registered // the node's registration as sent in the last frame
}

// feedBuffers keeps the effects for the clients of nodes that are not voters. Every replica does so,
// so a new leader can continue sending them from the next entry. It belongs to the apply goroutine.
type feedBuffers struct {
	machine Machine
	send    func(to uint64, payload []byte, rest [][]byte) bool

	voters []uint64
	since  uint64            // the applied index at the start, or when the state was last replaced
	left   map[uint64]uint64 // by node: the last entry at which it was a voter or was not registered
	nodes  map[uint64]*feedBuffer
	swept  uint64 // the index up to which message bodies have been dropped from the buffers
}

// reset forgets all effects, because the machine has a new state.
func (s *feedBuffers) reset() error {
	s.since, _ = s.machine.Applied()
	s.voters = nil
	s.left = map[uint64]uint64{}
	s.nodes = map[uint64]*feedBuffer{}
	return s.configure(s.since, s.machine.Conf())
}

// configure updates the list of voters to the membership as of an entry.
func (s *feedBuffers) configure(index uint64, conf []byte) error {
	m, err := decodeMembership(conf)
	if err != nil {
		return err
	}
	for _, id := range s.voters {
		s.left[id] = index
	}
	s.voters = m.raft.GetVoters()
	for _, id := range s.voters {
		delete(s.nodes, id)
	}
	// A new voter has no effects from before its snapshot, and may soon lead. It can continue only
	// the feeds that have passed that snapshot. Clearing told makes the next round send a frame to
	// idle nodes too, which advances their feeds.
	for _, b := range s.nodes {
		b.told = registered{}
	}
	s.machine.Gather(s.voters)
	return nil
}

func (s *feedBuffers) of(node uint64) *feedBuffer {
	b := s.nodes[node]
	if b == nil {
		b = &feedBuffer{since: max(s.since, s.left[node])}
		s.nodes[node] = b
	}
	return b
}

// gather stores the effects that the entry just applied has for other nodes' clients.
func (s *feedBuffers) gather(index uint64) {
	for _, node := range s.machine.Gathered() {
		b := s.of(node)
		e := fedEntry{index: index}
		e.effects, e.bodies = s.machine.Effects(node, b.subscribed)
		b.entries = append(b.entries, e)
		b.bytes = b.bytes + fedEntryBytes + len(e.effects)
		for b.bytes > feedBufferBytesMax {
			b.trim(b.entries[0].index)
		}
	}
}

// trim forgets the effects up to an entry.
func (b *feedBuffer) trim(index uint64) {
	n := b.after(index)
	for _, e := range b.entries[:n] {
		b.bytes -= fedEntryBytes + len(e.effects)
	}
	clear(b.entries[:n])
	b.entries = b.entries[n:]
	b.since = max(b.since, index)
}

// after returns the offset in b.entries of the first entry whose log index is above index.
func (b *feedBuffer) after(index uint64) int {
	n, _ := slices.BinarySearchFunc(b.entries, index, func(e fedEntry, index uint64) int {
		if e.index <= index {
			return -1
		}
		return 1
	})
	return n
}

// serve processes a node's acknowledgement of its clients' effects, and starts, continues or stops
// sending them to it.
func (s *feedBuffers) serve(node uint64, q feedRequest) {
	if len(s.voters) == 0 {
		return
	}
	if slices.Contains(s.voters, node) {
		return // voters need no feed; if this replica's membership is outdated, the node asks again
	}
	b := s.of(node)
	if q.restart || !b.subscribed {
		b.sent = q.cursor
	}
	if b.subscribed = q.subscribe; b.subscribed {
		s.push(node, b, true)
	}
	applied, _ := s.machine.Applied()
	b.trim(min(q.cursor, applied)) // the node may have seen entries that the group has lost, and whose indexes it reuses
}

// round sends the new effects to the nodes that have requested them, and forgets nodes that are no
// longer registered.
func (s *feedBuffers) round() {
	for node, b := range s.nodes {
		if b.subscribed {
			s.push(node, b, false)
		}
		for i := len(b.entries) - 1; i >= 0 && b.entries[i].index > s.swept; i-- {
			b.entries[i].bodies = nil
		}
		if _, nonce, _ := s.machine.Incarnation(node); nonce == 0 {
			s.left[node], _ = s.machine.Applied()
			delete(s.nodes, node)
		}
	}
	if len(s.nodes) > 0 {
		s.swept, _ = s.machine.Applied()
	}
}

// push sends a node its effects since the last frame. Without any, it sends a frame only if the
// node's registration has changed, or if always is set.
func (s *feedBuffers) push(node uint64, b *feedBuffer, always bool) {
	applied, _ := s.machine.Applied()
	if applied < b.sent {
		return
	}
	f := feedFrame{index: applied, lost: b.sent < b.since}
	f.yours.incarnation, f.yours.nonce, f.yours.seq = s.machine.Incarnation(node)
	for rest := b.entries[b.after(b.sent):]; always || len(rest) > 0 || f.yours != b.told; always = false {
		n := 0
		for size := 0; n < len(rest) && size < feedBytes && !f.lost; n++ {
			size += len(rest[n].effects) + len(rest[n].bodies)
		}
		f.from = b.sent
		f.to = applied
		f.entries = rest[:n]
		rest = rest[n:]
		if n > 0 && len(rest) > 0 {
			f.to = f.entries[n-1].index
		}
		if payload, pieces := f.encode(); !s.send(node, payload, pieces) {
			return // the next round or request continues here
		}
		if b.sent, b.told = f.to, f.yours; f.lost {
			b.subscribed = false
			return
		}
	}
}
