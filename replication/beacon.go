package replication

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/replication/transport"
)

const (
	// beaconGroup is the group id that marks a frame as a node's periodic status message.
	beaconGroup = math.MaxUint64
	beaconTicks = 10
)

// beacon is what a node tells every peer about itself, when they connect and every beaconTicks.
type beacon struct {
	wall, vote int64 // the sender's clock in Unix µs; see clockReading
	fault      FaultKind
	voters     []uint64 // the system group's voters
}

func (b beacon) encode() []byte {
	out := binary.AppendUvarint(nil, uint64(b.wall))
	out = binary.AppendUvarint(out, uint64(b.vote))
	out = append(out, byte(b.fault))
	out = binary.AppendUvarint(out, uint64(len(b.voters)))
	for _, id := range b.voters {
		out = binary.AppendUvarint(out, id)
	}
	return out
}

// decodeBeacon parses a peer's periodic status message. It ignores trailing bytes, so that a later
// release can add fields.
func decodeBeacon(payload []byte) (beacon, error) {
	r := reader{b: payload}
	b := beacon{wall: int64(r.uvarint()), vote: int64(r.uvarint()), fault: FaultKind(r.octet())}
	for range r.count(uint64(len(r.b))) {
		b.voters = append(b.voters, r.uvarint())
	}
	r.b = nil
	return b, r.end()
}

func (n *Node) sendBeacon(to uint64, urgent bool) {
	b := beacon{fault: n.ownFault().Kind, voters: n.cluster.Load().members.raft.GetVoters()}
	b.wall, b.vote = n.clocks.own()
	n.net.Send(to, transport.Frame{Kind: transport.Retained, Group: beaconGroup, Urgent: urgent, Payload: b.encode()})
}

// tickBeacons sends this node's periodic status message to its peers when that is due. It is called
// once a tick.
func (n *Node) tickBeacons() {
	n.ticks++
	if n.ticks%beaconTicks != 0 {
		return
	}
	peers := n.peers()
	if n.ownFault().Kind == FaultAmnesia { // the node may not know the members
		n.mu.Lock()
		peers = slices.Sorted(maps.Keys(n.heardAt))
		n.mu.Unlock()
	}
	for _, id := range peers {
		n.sendBeacon(id, true)
	}
}

func (n *Node) takeBeacon(from uint64, payload []byte) error {
	b, err := decodeBeacon(payload)
	if err != nil {
		return err
	}
	n.clocks.record(from, b.wall, b.vote)
	n.faults.notePeer(from, b.fault)
	n.takeIntroductions(from, b.voters)
	return nil
}
