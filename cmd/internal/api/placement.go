package api

// RoleProxy is Member.Role and NewMember.Role of a node that holds no replicas of data groups.
const RoleProxy = "proxy"

// Placement is /api/cluster/placement.
type Placement struct {
	Balance bool `json:"balance"` // the planner moves replicas and leaders by itself
	// Held says why nothing can move now, such as an unfinished upgrade.
	Held  string        `json:"held,omitempty"`
	Moves []ReplicaMove `json:"moves"` // the moves in progress
	// Plan has the moves that would follow with balancing on, in order.
	Plan  []ReplicaMove `json:"plan"`
	Unmet []UnmetRule   `json:"unmet"`
}

// ReplicaMove is one planned or running change of a group's replicas or leader.
type ReplicaMove struct {
	Group  uint64 `json:"group"`
	Kind   string `json:"kind"` // swap, add, remove or leader
	From   uint64 `json:"from"` // 0 for add
	To     uint64 `json:"to"`   // 0 for remove
	Reason string `json:"reason"`

	// The start time and the current step are set only for a move in progress.
	Since int64  `json:"since,omitempty"` // Unix ms
	Step  string `json:"step,omitempty"`  // copying, voting, retiring, transferring or cancelling

	// Waiting says why the step has not finished, or which limit keeps a planned move from starting.
	// It is not in /api/groups.
	Waiting string `json:"waiting,omitempty"`
}

// UnmetRule is a placement rule that the cluster's nodes cannot satisfy.
type UnmetRule struct {
	Rule   string   `json:"rule"`
	Groups []uint64 `json:"groups"`
	Cause  string   `json:"cause"`
	Remedy string   `json:"remedy"`
}

// NewMove is the body of POST /api/cluster/moves. Without From it adds a replica, and without To it
// removes one.
type NewMove struct {
	Group uint64 `json:"group"`
	From  uint64 `json:"from"`
	To    uint64 `json:"to"`
}

// Balance is the body of PUT /api/cluster/balance.
type Balance struct {
	On *bool `json:"on"`
}

// NewGroups is the body of POST /api/groups. Total is the number of groups that the rule shall
// have, so a repeated request adds none.
type NewGroups struct {
	Rule  string `json:"rule"` // empty for the default rule
	Total int    `json:"total"`
}

// Drain is /api/cluster/members/ID/drain: the roles, replicas and clients that a node still has.
type Drain struct {
	Node     uint64        `json:"node"`
	Draining bool          `json:"draining"`
	Done     bool          `json:"done"`     // it is draining, and has nothing left
	Voter    bool          `json:"voter"`    // in the system group
	Leads    []uint64      `json:"leads"`    // the groups that the node leads
	Replicas []uint64      `json:"replicas"` // the data groups with a replica on the node
	Clients  int           `json:"clients"`  // 0 if the node does not answer
	Moves    []ReplicaMove `json:"moves"`    // in progress, away from the node
}
