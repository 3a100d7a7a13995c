package api

// The possible results of a query about a message that the former primary did not replicate.
const (
	Yes     = "yes"
	No      = "no"
	Unknown = "unknown"
)

// LostPublishesMax is how many publishes one request to /api/link/publishes may ask about.
const LostPublishesMax = 200

// LostPublish identifies a publish that a named session made at the former primary.
type LostPublish struct {
	Vhost     string `json:"vhost"`
	User      string `json:"user"`
	Owner     string `json:"owner,omitempty"` // identifies an OAuth 2 or LDAP user
	Key       string `json:"session_id"`
	Session   uint64 `json:"session"` // the session's number at the former primary
	DedupID   []byte `json:"dedup_id,omitempty"`
	Publisher []byte `json:"publisher,omitempty"`
	Sequence  uint64 `json:"sequence,omitempty"`
}
