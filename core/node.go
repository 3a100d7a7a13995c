package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

type nodeRow struct {
	Node        uint64
	Incarnation uint64
	Nonce       uint64
	Seq         uint64 // sequence number of the last applied batch
	Up          bool
	Alarms      uint8 // resource alarms; see alarmMemory
}

type node struct {
	meta
	nodeRow
}

func (n *node) key(dst []byte) []byte { return codec.Key(dst, tableNode, n.Node) }
func (n *nodeRow) code(c *codec.Coder) {
	c.U64(&n.Node)
	c.U64(&n.Incarnation)
	c.U64(&n.Nonce)
	c.U64(&n.Seq)
	c.Bool(&n.Up)
	c.U8(&n.Alarms)
}

func (m *View) node(id uint64) *node {
	for _, n := range m.nodes {
		if n.Node == id {
			return n
		}
	}
	return nil
}

// applyNodeUp registers a node under its next incarnation, once per nonce. A node that was marked
// down must use a new nonce, so that it cannot miss that its sessions were detached.
func (m *Machine) applyNodeUp(x *entry.NodeUp) {
	n := m.node(x.Node)
	if n == nil {
		n = &node{nodeRow: nodeRow{Node: x.Node}}
		at, _ := slices.BinarySearchFunc(m.nodes, x.Node, func(n *node, id uint64) int { return cmp.Compare(n.Node, id) })
		m.nodes = slices.Insert(m.nodes, at, n)
	} else if n.Nonce == x.Nonce {
		return
	}
	m.passOverGroup(passNodeRestarted, x.Node)
	if n.Incarnation > 0 {
		m.passOverGroup(passDoubt, 0)
	}
	n.Incarnation++
	n.Nonce = x.Nonce
	n.Seq = 0
	n.Up = true
	m.setAlarms(n, 0)
	m.fx.List = append(m.fx.List, Effect{Kind: EffectNode, Node: x.Node, Incarnation: n.Incarnation, Request: x.Nonce})
}

func (m *Machine) applyNodeDown(x *entry.NodeDown) {
	if *x == *entry.PossibleLoss() {
		m.applyPossibleLoss()
	} else if n := m.node(x.Node); n != nil && n.Incarnation == x.Incarnation {
		m.markDown(n)
	}
}

// markDown ends a node's registration, and detaches its sessions.
func (m *Machine) markDown(n *node) {
	if !n.Up {
		return
	}
	n.Up = false
	m.setAlarms(n, 0)
	m.passOverGroup(passNodeDown, n.Node)
	m.fx.List = append(m.fx.List, Effect{Kind: EffectNode, Node: n.Node, Request: n.Nonce})
}

func (m *Machine) applyLeaderUp(x *entry.LeaderUp) {
	m.header.Leader = x.Node
	m.header.Term = x.Term
	m.touch(&m.header)
	// Restart the expiry of queues and sessions, so that time without a leader does not count
	// against them.
	m.passOverGroup(passSpare, 0)
	m.passOverGroup(passRestartExpiry, 0)
}

func (m *Machine) applyClusterInit(x *entry.ClusterInit) {
	if !m.replaying && m.local.ClusterID == x.Former { // at the first initialization, both ids are empty
		m.local.ClusterID = x.ID
		m.touch(&m.local)
	}
}

// Incarnation returns a node's registration: its newest incarnation, the nonce of its process and
// the sequence number of its last applied batch. The nonce is 0 if the node is marked down. All
// three are 0 for an unknown node.
func (m *View) Incarnation(node uint64) (incarnation, nonce, seq uint64) {
	n := m.node(node)
	switch {
	case n == nil:
		return 0, 0, 0
	case !n.Up:
		return n.Incarnation, 0, n.Seq
	}
	return n.Incarnation, n.Nonce, n.Seq
}
