package node

import (
	"errors"
	"time"
)

// now returns a group's cluster time, which one wrong wall clock cannot move.
func (n *Node) now(group uint64) time.Time { return n.raft.Group(group).Now() }

var errFenced = errors.New("the group is fenced")

// control proposes commands that a background task repeats until they take effect. Behind a fence
// they never would, so they are not proposed there.
func (n *Node) control(group uint64, commands []byte) error {
	if n.linkState(group).Fence.Fenced {
		return errFenced
	}
	return n.raft.Group(group).Control(commands)
}

// excluded returns the cause and the remedy if this node's data directory keeps it out of its cluster.
func (n *Node) excluded() error {
	for _, f := range n.raft.Faults() {
		if f.Node == n.cfg.NodeID {
			return f
		}
	}
	return nil
}
