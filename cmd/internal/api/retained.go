package api

// RetainedSelection selects MQTT's retained messages. It is the query of /api/retained-messages/VHOST.
// At most one of Topic and Filter is set; without both it selects all topics.
type RetainedSelection struct {
	Topic    string `json:"topic,omitempty"`
	Filter   string `json:"filter,omitempty"`   // an MQTT topic filter
	Exchange string `json:"exchange,omitempty"` // "" is the setting mqtt-exchange
	After    string `json:"after,omitempty"`    // the field next of the previous response
	Preview  string `json:"preview,omitempty"`  // a deletion takes only the messages of the dry run that returned this value
}

// RetainedMessage describes the retained message of a topic.
type RetainedMessage struct {
	Topic        string `json:"topic"`
	PayloadBytes uint64 `json:"payload_bytes"`
	QoS          uint8  `json:"qos"`
	ExpiresAt    *int64 `json:"expires_at"` // Unix ms; null for never
	// User is the publisher. It is absent if it is unknown, or if the caller lacks the tag monitoring.
	User string `json:"user,omitempty"`
}

// RetainedPage is the response to GET /api/retained-messages/VHOST.
type RetainedPage struct {
	Messages []RetainedMessage `json:"messages"`
	Next     string            `json:"next,omitempty"` // set if more messages match
}

// RetainedContent is the response to GET /api/retained-messages/VHOST/content.
type RetainedContent struct {
	RetainedMessage
	Properties      map[string]any `json:"properties"` // as AMQP 0-9-1 clients get them
	Payload         string         `json:"payload"`
	PayloadEncoding string         `json:"payload_encoding"` // string or base64
}

// RetainedDeletion is the response to DELETE /api/retained-messages/VHOST.
type RetainedDeletion struct {
	Messages     int    `json:"messages"` // deleted; in a dry run, those that would be
	PayloadBytes uint64 `json:"payload_bytes"`
	// Forbidden counts the matching messages that stay because the caller may not publish to their
	// topics, and Why is the first such refusal.
	Forbidden int    `json:"forbidden"`
	Why       string `json:"why,omitempty"`
	Next      string `json:"next,omitempty"`  // set if the request has stopped before the end
	Total     int    `json:"total,omitempty"` // the messages of all requests with this Preview, even if their responses were lost
	Preview   string `json:"preview,omitempty"`
}
