package replication

import (
	"slices"

	"github.com/understudy-mq/understudy/replication/transport"
)

// standbyNameMax bounds a standby's name in a frame.
const standbyNameMax = 256

// Covered notifies every node of the cluster, through Observer.Covered, that the named standby has
// durably stored the group's entries up to index. A notification may be lost, so the caller must
// repeat it periodically. Safe from any goroutine.
func (n *Node) Covered(name string, group, index uint64) {
	n.covered(name, group, index)
	n.tellCovered(name, group, index)
}

func (n *Node) tellCovered(name string, group, index uint64) {
	payload := coverage{group, index, n.holds.level(name), name}.encode()
	for _, id := range n.peers() {
		n.net.Send(id, transport.Frame{Kind: transport.Covered, Urgent: true, Payload: slices.Clone(payload)})
	}
}

func (n *Node) covered(name string, group, index uint64) {
	if f := n.opts.Observer.Covered; f != nil {
		f(name, group, index)
	}
}

// takeCovered handles a peer's report of a standby's position.
func (n *Node) takeCovered(payload []byte) error {
	c, err := decodeCoverage(payload)
	if err != nil || len(c.name) > standbyNameMax {
		return errFrame
	}
	n.holds.note(c.name, c.level, c.group, c.index)
	n.covered(c.name, c.group, c.index)
	return nil
}

// peers returns the other nodes that are members of any group.
func (n *Node) peers() []uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	var ids []uint64
	for _, m := range n.conf {
		for _, id := range m.ids() {
			if id != n.opts.NodeID && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}
