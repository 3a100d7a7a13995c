package api

// Capacity says what takes a node's memory and disk, and how long the rest lasts.
type Capacity struct {
	Memory *ResourceUse `json:"memory,omitempty"` // absent if it cannot be measured
	Disk   *ResourceUse `json:"disk,omitempty"`   // absent if it cannot be measured
}

// ResourceUse is the use of a node's memory or disk.
type ResourceUse struct {
	// UsedBytes leaves out the message history, which gives its space back.
	UsedBytes int64 `json:"used_bytes"`
	// LimitBytes is the use at which publishers are blocked, or 0 for memory without a limit.
	LimitBytes int64 `json:"limit_bytes"`
	// Quota is set if the limit comes from a failed write, and not from the file system's size.
	Quota bool `json:"quota,omitempty"`
	// BytesPerSecond is the steady growth: 0 if there is none, and null in the node's first three minutes.
	BytesPerSecond *float64 `json:"bytes_per_second"`
	// SecondsLeft is the time until the limit at that rate, or null without growth or a limit.
	SecondsLeft *float64 `json:"seconds_left"`
	// Parts divide UsedBytes, the largest first. Those of the memory are estimates.
	Parts []ResourcePart `json:"parts"`
	// Queues are the largest queues and streams. A body counts for each queue that has it.
	Queues []ResourcePart `json:"queues"`
}

// ResourcePart is something that takes memory or disk space.
type ResourcePart struct {
	Name  string `json:"name"`
	Vhost string `json:"vhost,omitempty"` // of a queue
	Bytes int64  `json:"bytes"`
}

// OtherUse names the part of a resource that no other part explains, such as other programs' files.
const OtherUse = "other"
