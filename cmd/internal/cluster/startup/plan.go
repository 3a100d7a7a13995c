package startup

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/internal/platform"
)

// State says what a Plan makes of the node.
type State int

// The states. The first three are not final.
const (
	Ask    State = iota // the node asks Plan.Question, and decides again
	Wait                // the node shows Plan.Reason, forgets its answers, and decides again after a pause
	Refuse              // the start fails with Plan.Reason

	Resume // the node continues with its directory
	Join   // the cluster Plan.Cluster has, or will add, the node, and gives it its members, its role and its data
	Refill // the node is a first member of a cluster that exists already, and elects no leader until it has the data

	// In these states the node begins a cluster with Plan.Members. Several members first ask each other: see package replication.

	Found   // an empty primary
	Standby // an empty standby
	Seed    // a standby, from the primary's snapshot
)

// Plan is a node's place at its start. It stands in for the settings of the same meaning, which never change.
// Until the State is final, the other fields describe the node as far as the answers allow.
type Plan struct {
	State    State
	Question Question // with Ask
	Reason   error    // with Wait and Refuse, and with a question that leads to them

	Node    uint64
	Peer    string            // the address at which the node listens
	Members map[uint64]string // the first members; only this node if the cluster supplies them
	Groups  int               // the number of data groups, unless a snapshot gives it
	Cluster string            // with Join

	Join      []string        // the URLs through which the node joins, or has joined
	Watch     []string        // the URLs at which a first member may find that its cluster exists already
	Discovery *discovery.Plan // nil if the node takes no part in discovery
	Primary   Primary

	Standby      bool // a log without entries is a standby's
	Inherits     bool // the cluster gets its users and definitions from a primary
	Unattended   bool // the node joins, replaces a removed node and becomes a voter without an operator
	Provisional  bool // with Found: the node serves no clients until another has joined
	DiscardSeed  bool // the unfinished initial snapshot is older than the cluster
	MayHaveGrown bool // the directory may be a copy from before other nodes joined
}

// Alone returns the plan of a node that runs without peers, as in a restore or a recovery.
func Alone(node uint64, peer string, groups int) Plan {
	p := Plan{State: Resume, Peer: peer, Groups: groups, MayHaveGrown: !platform.IsLoopback(hostOf(peer))}
	p.aloneAt(node, peer)
	return p
}

// Address returns the address at which the other nodes reach this one.
func (p *Plan) Address() string { return p.Members[p.Node] }

// aloneAt makes the node the only member that the plan knows.
func (p *Plan) aloneAt(node uint64, address string) {
	p.Node = node
	p.Members = map[uint64]string{node: address}
}

func (p Plan) ask(q Question) Plan {
	p.State, p.Question = Ask, q
	return p
}

func (p Plan) end(state State, reason error) Plan {
	p.State, p.Reason = state, reason
	return p
}

// joined returns the plan of a node that has a place in an existing cluster.
func (p Plan) joined(at discovery.Place, address string) Plan {
	p.State, p.Cluster, p.Groups = Join, at.Cluster, at.Groups
	p.Standby = false
	p.Watch = nil
	p.aloneAt(at.ID, address)
	return p
}

// successorIncrement is added to a removed node's id to get the id of its replacement, because ids are
// never reused.
const successorIncrement = 100

// Successor returns id, or the id of its replacement if a node with that id has been removed.
func Successor(id uint64, removed []uint64) uint64 {
	for slices.Contains(removed, id) {
		id += successorIncrement
	}
	return id
}

// sameOrdinal reports whether two ids are equal, or one replaces the other.
func sameOrdinal(a, b uint64) bool { return a%successorIncrement == b%successorIncrement }
