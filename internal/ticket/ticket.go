package ticket

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"fmt"
)

// stubBytes is the largest stub that a session stores. A user with a larger record logs in at each resume.
const stubBytes = 16 << 10

// Ticket is the client's half. Its JSON is opaque to the client.
type Ticket struct {
	Vhost   string `json:"vhost"`
	User    string `json:"user"`
	Owner   string `json:"owner,omitempty"`
	Name    string `json:"name,omitempty"` // of a named session
	Session string `json:"session"`
	Secret  string `json:"secret"`
	Role    string `json:"role,omitempty"` // Link, the result of Container, or empty
}

// Link is the Role of a link's session that was opened with the ticket of its connection.
const Link = "link"

// Container returns the Role of an AMQP 1.0 connection, whose ticket also opens the sessions of its links.
func Container(id string) string { return fmt.Sprintf("container %.16x", sha256.Sum256([]byte(id))) }

// Stub is the half that the session stores.
type Stub struct {
	Digest []byte `json:"digest"`
	Role   string `json:"role,omitempty"`
	// These rebuild an external user's identity. A local user has no Backend, and its Record, if any, tells
	// it from other users that have had its name.
	Backend string `json:"backend,omitempty"`
	Record  []byte `json:"record,omitempty"`
}

// Encode returns the ticket's text.
func (t Ticket) Encode() string {
	text, _ := json.Marshal(t) // strings cannot fail
	return string(text)
}

// Parse reverses Encode.
func Parse(text string) (t Ticket, ok bool) {
	ok = json.Unmarshal([]byte(text), &t) == nil && t.Secret != ""
	return t, ok
}

// NewStub returns the encoded stub for a secret, or "" if it would be too large.
func NewStub(secret, role, backend string, record []byte) string {
	digest := sha256.Sum256([]byte(secret))
	text, _ := json.Marshal(Stub{digest[:], role, backend, record}) // bytes and strings cannot fail
	if len(text) > stubBytes {
		return ""
	}
	return string(text)
}

// Match decodes a session's stub, and reports whether the ticket has its secret and its role.
func (t Ticket) Match(stored string) (s Stub, ok bool) {
	digest := sha256.Sum256([]byte(t.Secret))
	ok = json.Unmarshal([]byte(stored), &s) == nil && subtle.ConstantTimeCompare(s.Digest, digest[:]) == 1
	return s, ok && s.Role == t.Role
}
