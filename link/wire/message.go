package wire

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
)

// The routes of the link port.
const (
	PathRead   = "/link/v1/read"   // ReadRequest, answered with a stream (Reader)
	PathBeat   = "/link/v1/beat"   // Beat, answered with BeatAnswer
	PathSeed   = "/link/v1/seed"   // SeedRequest, answered with SeedAnswer; the files are served below this path
	PathRewind = "/link/v1/rewind" // RewindRequest, answered with Rewind
	PathDrain  = "/link/v1/drain"  // Drain, answered with DrainAnswer; needs a token that may fence
	PathFence  = "/link/v1/fence"  // Fence, answered with FenceAnswer; needs a token that may fence
)

// Limits on the input from the other cluster.
const (
	BodyBytesMax  = 2 << 20  // size of a JSON request or answer
	ReadBytesMax  = 64 << 20 // size of the entries in one answer to a read
	WaitMillisMax = 30_000   // duration of a long poll
	NameBytesMax  = 128      // length of a reader's name
)

// backupPrefix begins the name under which a backup reads the log, which distinguishes it from a
// standby.
const backupPrefix = "backup-"

// BackupName returns the name under which the backup with the given id reads the log.
func BackupName(id string) string { return backupPrefix + id }

// IsBackup reports whether a reader is a backup. Neither confirms nor feature upgrades wait for a
// backup. Only its heartbeats advance its log retention, because it reads ahead of the data that it
// has synced.
func IsBackup(reader string) bool { return strings.HasPrefix(reader, backupPrefix) }

// Position is a position in the log of one of the primary's groups.
type Position struct {
	Group uint64
	entry.Position
}

// ReadRequest asks for the entries after a position. It acknowledges everything up to it.
type ReadRequest struct {
	Reader     string   `json:"reader"`            // the standby's name, which identifies its log retention
	Standby    string   `json:"standby,omitempty"` // the standby's cluster UUID, so that a cluster can refuse to serve itself
	Cluster    string   `json:"cluster,omitempty"` // the UUID of the primary that After refers to; "" for a first read
	After      Position `json:"after"`
	BytesMax   int      `json:"bytes_max"`
	WaitMillis int      `json:"wait_ms"`
	Level      uint64   `json:"level"` // the feature level that all the standby's members can read
}

// Beat is a heartbeat. It reports a standby's position in every group to a node of the primary,
// which retains its log from there.
type Beat struct {
	Reader    string     `json:"reader"`
	Standby   string     `json:"standby,omitempty"`
	Cluster   string     `json:"cluster,omitempty"`
	Level     uint64     `json:"level"`
	Positions []Position `json:"positions"`
	// Remote are the positions in the groups of which the standby's node has no replica. They may be
	// outdated, so the primary uses them only to check that its log contains them before it reports
	// GroupBeat.Committed.
	Remote []Position `json:"remote,omitempty"`
	// Prove lists the groups for which the node should obtain a commit index that a quorum confirms;
	// see GroupBeat.Committed.
	Prove []uint64 `json:"prove,omitempty"`
	// Done is set by a backup that has finished, to release its log retention and its snapshot.
	Done bool `json:"done,omitempty"`
	// Restorable is the time (Unix ms) up to which a complete backup of Cluster can be restored.
	Restorable int64 `json:"restorable,omitempty"`
	// Destination and Continuous tell a backup's job from the others. They come with Restorable, except from an
	// automatic backup.
	Destination string `json:"destination,omitempty"`
	Continuous  bool   `json:"continuous,omitempty"`
	// Host has Destination, as a directory or in an S3 store. Earlier are the readers of the newest backups that
	// the directory had before, by which a job is recognized after it has moved to another machine.
	Host    string   `json:"host,omitempty"`
	Earlier []string `json:"earlier,omitempty"`
	// Encrypted is set if the reader encrypts the data that it stores.
	Encrypted bool `json:"encrypted,omitempty"`
	// Site is the name of the standby's site, for operators only.
	Site string `json:"site,omitempty"`
	// Clients has the addresses at which the standby would serve clients. It may be nil.
	Clients *ClientAddresses `json:"clients,omitempty"`
	// Readiness is nil for a backup.
	Readiness *Readiness `json:"readiness,omitempty"`
	// Alert is the worst problem of the standby's node; nil for none.
	Alert *Alert `json:"alert,omitempty"`
	// Failover is a message of automatic failover, which this package does not interpret.
	Failover []byte `json:"failover,omitempty"`
}

// BeatAnswer is the response to a heartbeat: the identity and progress of the primary's node.
type BeatAnswer struct {
	Cluster    string           `json:"cluster"`
	Generation entry.Generation `json:"generation"`
	Node       uint64           `json:"node"`
	Role       string           `json:"role"`
	Fenced     bool             `json:"fenced"`
	Groups     []GroupBeat      `json:"groups"`
	Hold       *Hold            `json:"hold,omitempty"` // the node's log retention for this standby
	// Backups is set by every node that tells backups from standbys (see IsBackup). A backup refuses
	// any other, which could make confirms wait for it.
	Backups bool `json:"backups,omitempty"`
	// Former is the cluster in whose place this one was promoted.
	Former string `json:"former,omitempty"`
	// Now is the node's time when the heartbeat arrived, in Unix ms.
	Now int64 `json:"now,omitempty"`
	// Site is the name of the primary's site, for operators only.
	Site string `json:"site,omitempty"`
	// Divergence is set if the standby has entries that the primary has lost.
	Divergence Divergence `json:"divergence,omitzero"`
	// Clients has the addresses at which the primary serves clients. It may be nil.
	Clients *ClientAddresses `json:"clients,omitempty"`
	// Repairs is set while the node waits for a standby to supply damaged messages.
	Repairs bool `json:"repairs,omitempty"`
	// LastBackup is the recovery point of the last good backup in Unix ms, or 0.
	LastBackup int64 `json:"last_backup,omitempty"`
	// Entrances is Readiness.Entrances of the answering node, or "".
	Entrances string `json:"entrances,omitempty"`
	// Avoided is set while the node is much slower than its peers, so that a standby should read from another.
	Avoided bool `json:"avoided,omitempty"`
	// Alert is the worst problem of the answering node; nil for none.
	Alert *Alert `json:"alert,omitempty"`
	// Failover is a message of automatic failover, which this package does not interpret.
	Failover []byte `json:"failover,omitempty"`
}

// Divergence reports that a standby's position is not in its primary's log. A standby receives only
// committed entries, so the primary has lost some. The zero value means that none is known.
type Divergence struct {
	Group   uint64 `json:"group"`
	Standby uint64 `json:"standby"` // the index of the standby's last entry
	Primary uint64 `json:"primary"` // the primary's commit index
	// GivenUp means that an operator has chosen to continue without the standby's entries.
	GivenUp bool `json:"given_up,omitempty"`
}

// Found reports whether d describes a divergence.
func (d Divergence) Found() bool { return d.Standby > 0 }

// ClientAddresses are the addresses, HOST:PORT, of nodes' AMQP ports without and with TLS.
type ClientAddresses struct {
	Plain  []string `json:"plain,omitempty"`
	Secure []string `json:"secure,omitempty"`
}

// AddressBook keeps the client addresses that two clusters exchange in their heartbeats.
type AddressBook interface {
	// Own returns the addresses of this cluster.
	Own() ClientAddresses
	// Heard records the addresses of another cluster.
	Heard(cluster string, addresses ClientAddresses)
}

// Hold is the state of a node's log retention for a standby. It is the wire form of
// replication.Hold.
type Hold struct {
	State   string `json:"state"` // reserved, extended, lost
	Holding bool   `json:"holding"`
	Reason  string `json:"reason,omitempty"` // why the retention has ended
	Held    int64  `json:"held_bytes"`
	Left    int64  `json:"left_bytes"` // bytes by which the log may still grow; -1 if unknown
}

// GroupBeat is the progress of one group on a node of the primary. Applied is only that node's
// index, and other nodes may be further.
type GroupBeat struct {
	Group   uint64 `json:"group"`
	Applied uint64 `json:"applied"`
	Leads   bool   `json:"leads,omitempty"` // the node believes that it leads, and so can confirm the commit index most cheaply
	// Committed is an index beyond which the primary had committed nothing when the heartbeat was
	// sent. It is set only if a quorum confirmed it after the heartbeat arrived
	// (replication.Group.Committed) and this log contains the standby's position. Otherwise it is 0.
	Committed uint64 `json:"committed,omitempty"`
	// Relayed is set if the node has no replica: it serves the group through another node, and Applied
	// may be outdated.
	Relayed bool `json:"relayed,omitempty"`
}

// SeedRequest asks for a snapshot of every group, under the name by which the standby will read.
type SeedRequest struct {
	Reader  string `json:"reader"`
	Standby string `json:"standby,omitempty"`
	// Renews is the id of a snapshot that the standby is downloading or loading. The request then only
	// renews the log retention.
	Renews string `json:"renews,omitempty"`
}

// SeedAnswer is the response to a SeedRequest. It has no files while the snapshot is being measured.
type SeedAnswer struct {
	Seed
	Measured int64 `json:"measured_bytes,omitempty"`
}

// Seed describes an initial snapshot that a node of the primary has ready. It has one file per
// group, served with range requests at PathSeed/ID/GROUP.
type Seed struct {
	ID         string           `json:"id"`
	Cluster    string           `json:"cluster"`
	Generation entry.Generation `json:"generation"`
	Files      []SeedFile       `json:"files"`
}

// SeedFile describes one group's snapshot: its log position, its size, and its SHA-256 in
// hexadecimal.
type SeedFile struct {
	Position    Position `json:"position"`
	Fingerprint uint64   `json:"fingerprint"` // the state's fingerprint at Position
	Stamp       int64    `json:"stamp"`       // the state's timestamp in Unix ms; 0 if the primary does not send it
	Bytes       int64    `json:"bytes"`
	SHA256      string   `json:"sha256"`
}

// RewindRequest asks a promoted cluster up to which entries it had replayed its former primary,
// Cluster. The promoted cluster then retains its log under the name Reader, with which the former
// primary will read.
type RewindRequest struct {
	Reader  string `json:"reader"`
	Standby string `json:"standby,omitempty"` // the UUID that the former primary will have as a standby
	Cluster string `json:"cluster"`
	// OtherStandby means that the caller was a standby of Cluster, whose own log retention must continue.
	OtherStandby bool `json:"other_standby,omitempty"`
}

// Rewind tells a former primary to which positions it must rewind, and from where it then
// replicates.
type Rewind struct {
	Cluster    string           `json:"cluster"`
	Generation entry.Generation `json:"generation"`
	Cuts       []Cut            `json:"cuts"`
}

// Cut is the point at which a group was promoted. Former is the last entry replayed from the former
// primary's log, and Fingerprint the state's fingerprint there. Here is the position just before
// the promotion's entry in the promoted cluster's log.
type Cut struct {
	Former      Position `json:"former"`
	Fingerprint uint64   `json:"fingerprint"`
	Here        Position `json:"here"`
}

// Drain asks a primary to stop publishes and deliveries, to wait at most Millis for
// acknowledgements, and then to commit a fence in every group. Hosts are the addresses to which its
// clients should move.
type Drain struct {
	Standby string   `json:"standby"`
	Cluster string   `json:"cluster"`
	Switch  string   `json:"switch"` // the switchover's UUID, which makes the request repeatable
	Millis  int64    `json:"drain_ms"`
	Hosts   []string `json:"hosts,omitempty"`
	// Cancelled asks the primary to end the drain and lift its fences. The standby has recorded that
	// it will not promote itself.
	Cancelled bool `json:"cancelled,omitempty"`
}

// DrainAnswer is the state of a switchover on the primary: draining, fencing, fenced or cancelled.
// Fences has the positions of the groups' fence entries.
type DrainAnswer struct {
	State  string     `json:"state"`
	Fences []Position `json:"fences,omitempty"`
}

// Fence tells a former primary that another cluster was promoted at these positions of its log.
type Fence struct {
	Generation entry.Generation `json:"generation"`
	Cluster    string           `json:"cluster"` // the UUID of the cluster to fence
	Cuts       []Position       `json:"cuts"`
	Hosts      []string         `json:"hosts,omitempty"`
	// Planned is set after a switchover: the former primary has no unreplicated messages.
	Planned bool `json:"planned,omitempty"`
	// Revived is set by a cluster that has given up Cluster as lost, and serves again. The request has
	// no Cuts, and only announces that.
	Revived bool `json:"revived,omitempty"`
}

// FenceAnswer reports whether the fence is committed in every group, or why not.
type FenceAnswer struct {
	Fenced  bool   `json:"fenced"`
	Reason  string `json:"reason,omitempty"`
	Cluster string `json:"cluster,omitempty"` // the answering node's cluster, if that is not the one to fence
	// Rival means that one of the two clusters has given up the other as lost, so that only an
	// operator can decide between them.
	Rival bool `json:"rival,omitempty"`
}

// Refusal is the body of an error response.
type Refusal struct {
	Reason string `json:"reason"`
}

// ReadJSON decodes a body of at most BodyBytesMax into v.
func ReadJSON(r io.Reader, v any) error {
	b, err := io.ReadAll(io.LimitReader(r, BodyBytesMax+1))
	if err != nil {
		return fmt.Errorf("link: body: %w", err)
	}
	if len(b) > BodyBytesMax {
		return fmt.Errorf("link: body is over %d bytes", BodyBytesMax)
	}
	if err := json.Unmarshal(b, v); err != nil {
		return errors.New("link: the body is not the expected JSON: check that the address is a link port")
	}
	return nil
}

// WriteJSON sends v as a JSON response, and ignores write errors.
func WriteJSON(w http.ResponseWriter, status int, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		status = http.StatusInternalServerError
		b = []byte(`{"reason":"the answer cannot be encoded"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(b)
}
