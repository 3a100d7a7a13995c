package api

import "time"

// AuditLine is one row of /api/audit: a replicated change, or a line of a node's audit.jsonl.
type AuditLine struct {
	Time  time.Time `json:"time"`
	Node  string    `json:"node"`
	Site  string    `json:"site,omitempty"` // the setting site-name of that node
	Event string    `json:"event"`          // login, login_refused, denied, or what was changed: user_put, ...
	User  string    `json:"user,omitempty"`
	By    string    `json:"by,omitempty"` // the user who made the change
	Peer  string    `json:"peer,omitempty"`
	Vhost string    `json:"vhost,omitempty"`
	Text  string    `json:"text,omitempty"`
	// Principal identifies the party that acted. Lines of earlier releases have none.
	Principal string `json:"principal,omitempty"`
	// UserPrincipal distinguishes the affected user from others of the same name, in a change that can
	// concern a token or LDAP user.
	UserPrincipal string `json:"user_principal,omitempty"`
	// Outcome is done, started, refused or unknown. Lines of earlier releases have none.
	Outcome string `json:"outcome,omitempty"`
	// An action on messages has their number, their destination queue, and the names of the first ones.
	Count    int      `json:"count,omitempty"`
	To       string   `json:"to,omitempty"`
	Messages []string `json:"messages,omitempty"`
}

// AuditAsk is the query of /api/audit.
type AuditAsk struct {
	Count   int       `json:"count"`
	Since   time.Time `json:"-"`       // the node that asks the others applies it
	Before  time.Time `json:"before"`  // the zero time for now
	Changes bool      `json:"changes"` // omit logins and denied requests
}
