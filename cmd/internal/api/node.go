package api

// Paths that only the data directory's socket serves.
const (
	// StopPath stops the node but not its process, on POST. While the node is stopped, GET returns
	// its name, and the API's other paths 503.
	StopPath = "/api/node/stop"
	// StartPath starts a stopped node, on POST.
	StartPath = "/api/node/start"
	// MaintenancePath marks a stopped node as being in maintenance mode, on POST. GET succeeds only
	// in that mode.
	MaintenancePath = "/api/node/maintenance"
	// ResetPath makes a stopped node start anew, and JoinPath makes it join another node's cluster at
	// its next start. Both take Joining on POST, and return Departure.
	ResetPath = "/api/node/reset"
	JoinPath  = "/api/node/join"
)

// Joining names the node whose cluster a stopped node is to join, as in rabbit@host.
type Joining struct {
	Node string `json:"node,omitempty"`
}

// Departure is the result of a request that a node leaves its cluster.
type Departure struct {
	Stays bool `json:"stays,omitempty"` // the node remains a member, and nothing changes
}

// AlarmLimits changes when a node blocks publishers. An omitted limit stays as it is.
type AlarmLimits struct {
	MemoryHigh  *Amount `json:"memory_high,omitempty"`   // 0 blocks the node's publishers
	DiskFreeMin *Amount `json:"disk_free_min,omitempty"` // 0 is no limit
}

// Amount is a size, given by exactly one of its fields.
type Amount struct {
	Bytes         *uint64  `json:"bytes,omitempty"`
	ShareOfMemory *float64 `json:"share_of_memory,omitempty"` // a fraction of the host's or cgroup's memory
}
