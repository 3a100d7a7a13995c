package api

// Session is one row of /api/sessions: a named session, attached to a connection or not.
type Session struct {
	ID         string `json:"id"` // as the client named it; unique for its user in its vhost
	User       string `json:"user"`
	Owner      string `json:"owner,omitempty"` // identifies an OAuth 2 or LDAP user
	Vhost      string `json:"vhost"`
	State      string `json:"state"`      // attached or detached
	Node       string `json:"node"`       // where it is, or was last, attached
	Connection string `json:"connection"` // the current or the last connection
	Epoch      uint64 `json:"epoch"`
	InFlight   int    `json:"in_flight"` // unsettled deliveries
	Channels   int    `json:"channels"`
	Expiry     uint32 `json:"expiry"`     // seconds that it outlives its connection
	ExpiresAt  *int64 `json:"expires_at"` // Unix ms, null while attached
	// Exact marks the session of a connection through a sidecar. Its ID is "exact" and a random text.
	Exact bool `json:"exact,omitempty"`
	// Waiting describes the limit that delays the session's deliveries. It is absent if none does.
	Waiting string `json:"waiting,omitempty"`
}
