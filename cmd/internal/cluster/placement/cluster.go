package placement

import (
	"fmt"
	"time"
)

// The sizes that the planner is made for. Callers refuse a node or a group beyond them.
const (
	NodesMax        = 256
	GroupsMax       = 4096
	NodeReplicasMax = 256 // the most replicas of data groups on one node
)

const (
	// TolerantVoters is the fewest voters that tolerate the failure of a node. A cluster with fewer
	// grows only by "nodes promote".
	TolerantVoters = 3
	// NodeMovesMax bounds the moves that a node takes part in at once.
	NodeMovesMax = 2
	// DiskPercentMax is the usage at which replicas leave a node.
	DiskPercentMax = 80
	// ReplaceAfter is the default of Cluster.ReplaceAfter.
	ReplaceAfter = 5 * time.Minute
	// Pause is how long the planner treats a finished move as recent (see Cluster.Recent).
	Pause = 30 * time.Second
)

// SystemGroup is the id of the group that every node has a replica of. Only its voters are planned.
const SystemGroup = 0

// Cluster is the input of every decision. The order of its slices does not matter.
type Cluster struct {
	Rules  Rules
	Nodes  []Node
	Groups []Group // including the system group
	Moves  []Move  // in progress
	Recent []Move  // ended or dropped within the last Pause

	// ReplaceAfter is how long a node may be down before its replicas are replaced.
	ReplaceAfter time.Duration
	// Manual restricts Plan to the moves that empty draining nodes.
	Manual bool
}

// Node is a member of the cluster.
type Node struct {
	ID         uint64
	Zone       string // a node without one shares a zone with no other node
	Weight     int    // its relative capacity; 0 makes it a proxy
	Draining   bool
	ReplacedBy uint64        // the node that was added to take the place of this draining one, or 0
	Down       time.Duration // how long it has been unreachable; 0 while it is reachable
	Slow       bool          // it therefore gives up every leadership that it gets

	DiskUsed, DiskSize uint64 // bytes; both 0 if unknown
}

// Group is a raft group with its present membership. A voter that is not among the cluster's nodes
// counts as lost.
type Group struct {
	ID       uint64
	Rule     string // the name of its rule; an unknown one means the default rule
	Voters   []uint64
	Learners []uint64 // ignored for the system group
	Leader   uint64   // 0 if there is none, or the membership is not known to be current

	Bytes uint64 // the size of a replica, or 0 if unknown
	// Traffic is how much the leader's own clients have lately sent, in any unit, or 0 if unknown.
	// A node that leads too many groups hands over the one with the least.
	Traffic uint64
}

// Kind says how a move changes its group.
type Kind string

// The kinds of move. In the system group a move copies no replica: the node To becomes a voter, and
// the node From a learner.
const (
	Swap   Kind = "swap"   // To gets a replica and replaces the voter From, which loses its replica
	Add    Kind = "add"    // To gets a replica and becomes a voter
	Remove Kind = "remove" // From, a voter or a learner, loses its replica
	Leader Kind = "leader" // From hands the leadership to the voter To
)

// Move is one change of one group.
type Move struct {
	Group    uint64
	Kind     Kind
	From, To uint64 // node ids; 0 where the kind has none
	Reason   string // for people, such as "node 2 is draining"
}

func (m Move) String() string {
	var action string
	switch m.Kind {
	case Add:
		action = fmt.Sprintf("add a replica on node %d", m.To)
	case Remove:
		action = fmt.Sprintf("remove the replica on node %d", m.From)
	case Leader:
		action = fmt.Sprintf("move the leader from node %d to node %d", m.From, m.To)
	default:
		action = fmt.Sprintf("move a replica from node %d to node %d", m.From, m.To)
	}
	return fmt.Sprintf("group %d: %s: %s", m.Group, action, m.Reason)
}
