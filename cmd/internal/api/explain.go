package api

// Explain is the body of POST /api/auth/explain.
type Explain struct {
	Username string `json:"username,omitempty"` // not needed for a token
	Password string `json:"password"`           // or the token
}

// Explanation says why a login is accepted or refused. It contains no secret.
type Explanation struct {
	Accepted bool         `json:"accepted"`
	Backend  string       `json:"backend"` // local, oauth2 or ldap
	Checks   []LoginCheck `json:"checks"`  // in order, up to the first that failed

	User          string         `json:"user,omitempty"`
	Owner         string         `json:"owner,omitempty"`      // of an external user's sessions
	ExpiresAt     *int64         `json:"expires_at,omitempty"` // Unix ms
	Tags          []string       `json:"tags"`
	Scopes        []string       `json:"scopes"` // that are used, without their prefix
	Ignored       []IgnoredScope `json:"ignored_scopes"`
	Rights        []Right        `json:"rights"` // in the vhosts that exist
	RightsOmitted bool           `json:"rights_omitted,omitempty"`
}

// LoginCheck is one step of a login.
type LoginCheck struct {
	Name   string `json:"name"`
	Passed bool   `json:"passed"`
	Detail string `json:"detail"`
}

// IgnoredScope is a scope that grants nothing.
type IgnoredScope struct {
	Scope  string `json:"scope"`
	Reason string `json:"reason"`
}

// Right is a permission in one vhost.
type Right struct {
	Vhost      string `json:"vhost"`
	Permission string `json:"permission"` // configure, write or read
	Name       string `json:"name"`       // the pattern for queues and exchanges
	// RoutingKey is the pattern for the keys of topic exchanges. A scope without one allows no key.
	RoutingKey *string `json:"routing_key,omitempty"`
	Scope      string  `json:"scope,omitempty"` // that grants it; "" for a local user
}
