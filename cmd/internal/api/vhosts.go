package api

// Vhost is one row of /api/vhosts.
type Vhost struct {
	Name  string `json:"name"`
	ID    string `json:"id"`    // changes if the vhost is deleted and created again
	Group uint64 `json:"group"` // the Raft group that holds the vhost
	Class string `json:"class"` // its group's durability class: durable, confirmed, memory or single
	// Fragments is the number of fragments of a fragmented vhost, and Groups has the group of each.
	Fragments int      `json:"fragments,omitempty"`
	Groups    []uint64 `json:"groups,omitempty"`
	VhostMetadata
	Metadata                      VhostMetadata     `json:"metadata"`
	ClusterState                  map[string]string `json:"cluster_state"` // by node: running or stopped
	Tracing                       bool              `json:"tracing"`       // the firehose is on
	Messages                      uint64            `json:"messages"`
	MessagesReady                 uint64            `json:"messages_ready"`
	MessagesUnacknowledged        uint64            `json:"messages_unacknowledged"`
	MessagesDetails               Rate              `json:"messages_details"`
	MessagesReadyDetails          Rate              `json:"messages_ready_details"`
	MessagesUnacknowledgedDetails Rate              `json:"messages_unacknowledged_details"`
	MessageStats                  map[string]any    `json:"message_stats"`
	// RetainedMessages counts MQTT's retained messages, and RetainedBytes their size with topics and
	// properties.
	RetainedMessages int   `json:"retained_messages"`
	RetainedBytes    int64 `json:"retained_bytes"`
	// StoredBytes is the size of its messages in any state, as the limit max-bytes counts them.
	StoredBytes uint64 `json:"stored_bytes"`
	// Limits has the limits that are set, as in /api/vhost-limits.
	Limits map[string]int64 `json:"limits,omitempty"`
	// Waiting describes the limit that delays the vhost's commands. It is absent if none does.
	Waiting string `json:"waiting,omitempty"`
	// Restoring is set while its restore from a backup is incomplete. It refuses clients until then.
	Restoring bool `json:"restoring,omitempty"`
	// Move is its present or last move, without the progress.
	Move *VhostMove `json:"move,omitempty"`
}

// VhostMetadata has a vhost's description, tags and default queue type.
type VhostMetadata struct {
	Description      string   `json:"description"`
	Tags             []string `json:"tags"`
	DefaultQueueType string   `json:"default_queue_type"` // for queues that are declared without x-queue-type
	Protected        bool     `json:"protected_from_deletion"`
}

// NewVhost is the body of PUT /api/vhosts/NAME, which may be empty. Omitted fields keep their
// values.
type NewVhost struct {
	Name             string  `json:"name,omitempty"` // as in the path
	Description      *string `json:"description,omitempty"`
	Tags             *Tags   `json:"tags,omitempty"`
	DefaultQueueType *string `json:"default_queue_type,omitempty"`
	Protected        *bool   `json:"protected_from_deletion,omitempty"`
	Fragments        *int    `json:"fragments,omitempty"` // can be set only when the vhost is created
	Tracing          bool    `json:"tracing,omitempty"`   // turns the firehose on
	TracingOff       bool    `json:"-"`                   // the request said "tracing": false
}

// SetTracing turns the firehose on or off. nil leaves it as it is.
func (v *NewVhost) SetTracing(on *bool) {
	v.Tracing, v.TracingOff = on != nil && *on, on != nil && !*on
}

// ChangesTracing reports whether v turns the firehose on or off. on is its current state.
func (v *NewVhost) ChangesTracing(on bool) bool { return (on && v.TracingOff) || (!on && v.Tracing) }
