package api

// MessageGroupCounts has the additional fields in the row of a queue with message groups.
type MessageGroupCounts struct {
	KeySource     string `json:"key_source"`      // the queue's x-message-group-key
	InFlightLimit int    `json:"in_flight_limit"` // of each group
	Groups        int    `json:"groups"`          // the keys that have a message
	Held          int    `json:"held"`            // the keys that have an unacknowledged message, or one that waits for a retry
	Keyless       int    `json:"keyless"`         // ready messages without a key
}

// MessageGroups is /api/queues/VHOST/NAME/message-groups. Its lists have only groups with ready messages.
type MessageGroups struct {
	MessageGroupCounts
	Largest []MessageGroup `json:"largest"` // those with the most ready messages, largest first
	Blocked []MessageGroup `json:"blocked"` // the held ones that have made no progress for the longest time, oldest first
}

// MessageGroup describes the messages of one key in a queue.
type MessageGroup struct {
	Key            string              `json:"key"`          // the start of a long key
	KeyEncoding    string              `json:"key_encoding"` // string, or base64 if the key is not UTF-8
	KeyBytes       int                 `json:"key_bytes"`    // the length of the whole key
	Next           uint64              `json:"next"`         // the number of the group's next message
	Ready          int                 `json:"messages_ready"`
	Unacknowledged int                 `json:"messages_unacknowledged"`
	Retrying       int                 `json:"messages_retrying"` // they wait for a delayed retry
	BlockedSince   *int64              `json:"blocked_since"`     // the group's last progress in Unix ms; null if it is not held
	Holder         *MessageGroupHolder `json:"holder"`            // null without unacknowledged messages
}

// MessageGroupHolder is the client that has a group's unacknowledged messages.
type MessageGroupHolder struct {
	ConsumerTag    string     `json:"consumer_tag"` // "" for basic.get, and for a consumer that is gone
	User           string     `json:"user"`
	Owner          string     `json:"owner,omitempty"` // identifies an OAuth 2 or LDAP user
	Session        *string    `json:"session"`         // the named session's id, if the caller may see it
	Away           bool       `json:"away"`            // the named session has no connection
	ChannelDetails ChannelRef `json:"channel_details"`
}
