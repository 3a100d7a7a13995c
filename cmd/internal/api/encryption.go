package api

// Problems of encryption at rest.
const (
	ProblemNotEncrypted  = "not-encrypted"
	ProblemEncryptionKey = "encryption-key"
)

// States of a node's encryption.
const (
	EncryptionOn      = "on"      // new files are encrypted
	EncryptionOff     = "off"     // new files are plain
	EncryptionUnknown = "unknown" // the node has not answered
)

// Encryption is /api/encryption: the state of encryption at rest on each member.
type Encryption struct {
	Nodes []NodeEncryption `json:"nodes"`
}

// NodeEncryption describes the files of one node.
type NodeEncryption struct {
	Node  string `json:"node"`
	State string `json:"state"`
	// Key is the id of the master key of new files, empty while they are plain.
	Key            string `json:"key"`
	EncryptedBytes int64  `json:"encrypted_bytes"`
	PlainBytes     int64  `json:"plain_bytes"`
	// PendingBytes is the size of the files that must still be rewritten to match the current
	// encryption settings.
	PendingBytes int64           `json:"pending_bytes"`
	Keys         []EncryptionKey `json:"keys"`
	Rewriting    bool            `json:"rewriting"`
	// RewrittenBytes and RewriteError describe the running or last re-encryption of files since the
	// node's start.
	RewrittenBytes int64  `json:"rewritten_bytes"`
	RewriteError   string `json:"rewrite_error,omitempty"`
	// KeyError says why the configured keys cannot be used. A restart would probably fail.
	KeyError string `json:"key_error,omitempty"`
	// Error says why the node's encryption state or file counts are not known.
	Error string `json:"error,omitempty"`
}

// EncryptionKey is a master key that is configured, or under which files were written.
type EncryptionKey struct {
	ID    string `json:"id"`
	Bytes int64  `json:"bytes"`
	// Needed is false if the node can start without the key.
	Needed bool `json:"needed"`
}
