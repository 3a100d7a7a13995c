package replication

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/peersecret"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/replication/log"
)

const heartbeatTicks = 2

// ErrUnregistered is returned by Submit while the node is not registered in the group. The caller
// must then disconnect the group's clients.
var ErrUnregistered = errors.New("node cannot write to the Raft group: it has no quorum, is starting, or is a standby")

// ErrReadOnly is wrapped by Submit's error while the disk is full or no file can be opened. No
// commands are accepted until the log is writable again.
var ErrReadOnly = errors.New("node is read-only")

// Options configure a Node.
type Options struct {
	NodeID uint64
	Dir    string // the log's directory
	FS     vfs.FS
	Listen string            // peer address to listen on; "" for a cluster of one that has no peers
	Peers  map[uint64]string // addresses of the founding members, including this node; ignored once there is data
	Join   bool              // start without members, to be added to a running cluster

	// Founded is set if the cluster of Peers is known to exist. A node without data then founds none.
	Founded bool
	// MayHaveGrown is set if other nodes may have joined this one. A node whose data names no other member
	// then waits for their calls before it elects itself, because that data may be an older copy.
	MayHaveGrown bool

	// Disk is the account of the disk that has the log and the state machines. nil is an unlimited disk.
	// On a disk below 4 GiB, the default sizes of the log shrink in proportion.
	Disk *diskspace.Account
	// Damage lists the damaged files. If it is nil, a node with a damaged log does not start.
	Damage *damage.Registry
	// Companions, together with Damage, lets a start notice that the log is an older copy than these directories. May be zero.
	Companions log.Companions
	// MayLoseEnd is asked before a start continues a log that has lost its end, which cannot be undone. It gets the
	// groups that have other voters. Its error ends the start. May be nil.
	MayLoseEnd func(groups []uint64) error

	// Expendable returns the most bytes that discarding this node's replica of a group could free, or
	// 0 if the replica may have data that no snapshot replaces. If it is nil, no replica is discarded
	// to make room for a snapshot.
	Expendable func(ctx context.Context, group uint64) int64

	// Network carries the connections between peers; nil is the operating system's.
	Network platform.Network
	// InflightBytes limits the entries of one group that a follower has not acknowledged, and so has in
	// memory. It is kept between 4 and 64 MiB; 0 means the latter.
	InflightBytes uint64

	// Groups lists the ids of the Raft groups, starting with 0, the system group. Machines has the
	// state machine of each.
	Groups   []uint64
	Machines map[uint64]Machine
	Codec    Codec
	Observer Observer

	// Standby makes a group wait to be attached to a primary, if it has applied nothing but the
	// cluster's own setup commands (ControlLocal). Seeded does the same for state machines that hold a
	// primary's snapshot, and makes an empty log start after that snapshot. Both are ignored once a
	// group has been attached or promoted.
	Standby, Seeded bool
	// SeededGroups is the number of groups in the standby's initial snapshot, if others were added
	// since. 0 means that it had all groups.
	SeededGroups int
	// Known reports whether a node has taken part in this cluster before. A voter that has done so
	// and now has no data has amnesia. Registrations show the same, but a standby's nodes do not
	// register. May be nil. Safe from any goroutine.
	Known func(node uint64) bool

	// ClusterID returns the cluster's UUID, or "" while the cluster is forming. Safe from any
	// goroutine.
	ClusterID func() string
	// Adopt durably sets the result of ClusterID: see transport.Options. May be nil. Safe from any goroutine.
	Adopt func(cluster string) error

	// Memory reports whether a data group has the durability class "memory": an entry counts towards a
	// commit once it is written, and is synced within 100 ms. It is polled. May be nil. Safe from any
	// goroutine.
	Memory func(group uint64) bool
	// Boot identifies the page cache of Dir: it must change when the host boots, and when the volume is
	// mounted again. If it is "", every crash counts as a loss of power.
	Boot string

	// Placed reports whether the caller decides where leaders are; until then the node balances
	// them. May be nil. Safe from any goroutine.
	Placed func() bool
	// Avoided reports whether the node's own balancing must give a peer no leadership. May be nil. Safe
	// from any goroutine.
	Avoided func(node uint64) bool
	// DiskStalled reports whether a peer has said that its disk hangs. May be nil. Safe from any goroutine.
	DiskStalled func(node uint64) bool

	// Image copies the state machines, at their newest checkpoints or later, into a new directory.
	// While the cluster has a standby, images of states that the standby has reached are kept in
	// ImageDir, along with the log that they need, so that this node can be rewound after a failover.
	// If Image is nil, none are kept. Fenced reports whether this cluster is permanently fenced; the
	// images are then kept although the standby no longer reads. A nil Fenced means never.
	Image    func(dir string) error
	ImageDir string
	Fenced   func() bool
	// ImageKeepsSpace reports whether an image has files that the state machines have deleted. It may be nil.
	ImageKeepsSpace func(dir string) bool
	// OneOfSeveral reports whether this cluster is one of several standbys. It then keeps an image that is at least
	// ImageInterval old, to be rewound if another standby is promoted. It may be nil.
	OneOfSeveral func() bool

	History HistoryOptions

	PeerTLS   *tls.Config       // mutual TLS between peers; may be nil
	PeerGuard *peersecret.Guard // TLS with a shared secret, alone or inside PeerTLS; may be nil
	// PeerConnectionsMax limits the incoming connections from peers. The default is 1024.
	PeerConnectionsMax int

	// PeerAddr overrides a peer's address unless it returns "". Tests use it to insert a proxy. May be
	// nil. Safe from any goroutine.
	PeerAddr func(id uint64) string

	// Answer handles the requests that other nodes send with Ask. If it is nil, they get no response.
	// It is called concurrently, and may keep question.
	Answer func(peer uint64, question []byte) []byte

	// Inquired answers the questions of nodes that look for a cluster: see transport.Options. May be nil.
	Inquired func(ctx context.Context, question []byte) []byte

	// Opened is called once the groups are open, before they run and before any peer is admitted. It
	// may be nil.
	Opened func(*Node)
	// Leaving is called by Stop after its checkpoint, at the last moment at which the groups still run. It may be nil.
	Leaving func(context.Context)
	// TickOrigin is the time from which the periodic timers count their intervals, so that they expire
	// together with those of the caller. The default is the start.
	TickOrigin time.Time
	// Summary returns a few bytes about a group's state, which nodes without a replica get from
	// Group.Summary. If it returns changed, the leader sends them at once instead of with its next
	// periodic bulletin. It is called from the apply goroutine after each run of entries, and must
	// not modify the bytes later. May be nil.
	Summary func(group uint64) (summary []byte, changed bool)

	TickInterval  time.Duration // length of a Raft tick; default 100 ms
	ElectionTicks int           // the election timeout in ticks; default 15
	SegmentBytes  int64         // size of a log segment; default 64 MiB
	LogBytesMax   int64         // log size above which live bodies are moved out of old, sparse segments; default 128 MiB
	// FollowerLagBytes is how much log is kept for a slow follower before it needs a snapshot. After a
	// snapshot, the limit is the snapshot's size plus eight times this. The default is 256 MiB.
	FollowerLagBytes int64
	HoldSilence      time.Duration // log retention ends for a standby that is unreachable for longer; default 1 h
	// HoldDiskPercent is the volume usage at which no log is retained for standbys, and only
	// FollowerLagBytes for followers. The default is 80, and 100 disables the limit.
	HoldDiskPercent int
	CheckpointBytes int64         // log bytes between checkpoints; default 64 MiB
	ImageInterval   time.Duration // time between rewind images, shorter under heavy load; default 30 s
	DiskSilence     time.Duration // the process ends if a write to the log hangs for this long; default 1 min

	Logger *slog.Logger
	// Fatal ends the process; it is called once for a failed fsync and the like.
	Fatal func(error)
	// Offline is for tools that rewrite a data directory: cluster time does not jump to this
	// host's clock.
	Offline bool
	// Wall is the wall clock; time.Now if nil.
	Wall func() time.Time
}

// Status is a group as this node sees it.
type Status struct {
	Group       uint64            `json:"group"`
	Leader      uint64            `json:"leader"`
	Term        uint64            `json:"term"`
	Commit      uint64            `json:"commit"`
	Applied     uint64            `json:"applied"`
	Fingerprint uint64            `json:"fingerprint"`
	Role        string            `json:"role"` // leader, follower, candidate, learner, remote
	Voters      []uint64          `json:"voters"`
	Learners    []uint64          `json:"learners"`
	Removed     []uint64          `json:"removed,omitempty"` // former members
	Addresses   map[uint64]string `json:"addresses"`
	FirstIndex  uint64            `json:"first_index"`
	LastIndex   uint64            `json:"last_index"`
	Standby     bool              `json:"standby,omitempty"`  // the group originates nothing
	Position    uint64            `json:"position,omitempty"` // on a standby, the index of the primary's last replayed entry
	Error       string            `json:"error,omitempty"`    // why the group stopped
	// Founding is set while a new cluster waits for the answers of all its first members.
	Founding bool `json:"founding,omitempty"`
	// Remote is set if this node has no replica. The other fields are then as the leader last
	// reported them, and empty before that.
	Remote     bool       `json:"remote,omitempty"`
	Durability Durability `json:"durability,omitzero"`
	// CommitLatency is the time from sealing this node's latest batch to applying it here, or 0 before
	// the first batch.
	CommitLatency time.Duration `json:"commit_latency"`
	// OutgoingVoters are the former voters during a swap. The group then needs a majority of them too.
	OutgoingVoters []uint64 `json:"outgoing_voters,omitempty"`
}

// EnsureDefaults sets the options that are zero to their defaults.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Wall == nil {
		o.Wall = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.ClusterID == nil {
		o.ClusterID = func() string { return "" }
	}
	if len(o.Peers) == 0 && !o.Join {
		o.Peers = map[uint64]string{o.NodeID: o.Listen}
	}
	o.TickInterval = cmp.Or(o.TickInterval, 100*time.Millisecond)
	o.ElectionTicks = cmp.Or(o.ElectionTicks, 15)
	unit := o.Disk.Read().Unit()
	o.SegmentBytes = cmp.Or(o.SegmentBytes, unit)
	o.LogBytesMax = cmp.Or(o.LogBytesMax, 2*unit)
	o.FollowerLagBytes = cmp.Or(o.FollowerLagBytes, 4*unit)
	o.HoldSilence = cmp.Or(o.HoldSilence, time.Hour)
	o.HoldDiskPercent = cmp.Or(o.HoldDiskPercent, 80)
	o.CheckpointBytes = cmp.Or(o.CheckpointBytes, unit)
	o.ImageInterval = cmp.Or(o.ImageInterval, 30*time.Second)
	o.DiskSilence = cmp.Or(o.DiskSilence, time.Minute)
	if o.Fenced == nil {
		o.Fenced = func() bool { return false }
	}
}

// Validate returns an error that lists every invalid option, or nil.
func (o *Options) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf(format, args...)) }
	if o.NodeID == 0 || raft.IsLocalMsgTarget(o.NodeID) {
		fault("replication: node id %d is not allowed", o.NodeID)
	}
	if o.Dir == "" {
		fault("replication: no directory given")
	}
	if o.Fatal == nil {
		fault("replication: no Fatal function given")
	}
	if len(o.Groups) == 0 {
		fault("replication: no groups given")
	}
	for _, id := range o.Groups {
		if o.Machines[id] == nil {
			fault("replication: group %d has no state machine", id)
		}
	}
	if _, ok := o.Peers[o.NodeID]; !ok && !o.Join {
		fault("replication: this node (%d) is not among the first members", o.NodeID)
	}
	if (o.Image == nil) != (o.ImageDir == "") {
		fault("replication: images need both a directory and a function that creates them")
	}
	if o.HoldSilence < 0 || o.HoldDiskPercent < 0 || o.HoldDiskPercent > 100 {
		fault("replication: log retention of %v up to %d %% of the volume is not valid", o.HoldSilence, o.HoldDiskPercent)
	}
	if o.ElectionTicks <= heartbeatTicks {
		fault("replication: the election timeout of %d ticks must exceed the heartbeat's %d", o.ElectionTicks, heartbeatTicks)
	}
	if len(o.Peers) > 1 && o.Listen == "" {
		fault("replication: no peer address to listen on, but there are peers")
	}
	if c := o.Codec; c.AppendHeader == nil || c.AppendBatch == nil || c.NodeUp == nil ||
		c.NodeDown == nil || c.LeaderUp == nil || c.Tick == nil || c.Hash == nil {
		fault("replication: the codec is incomplete")
	}
	return errors.Join(faults...)
}

// diskUsage returns the usage of the log's volume, or of the quota that the account has found.
func (o *Options) diskUsage() (vfs.DiskUsage, error) {
	if r := o.Disk.Read(); r.Quota {
		return vfs.DiskUsage{TotalBytes: uint64(r.Total), AvailBytes: uint64(r.Free), UsedBytes: uint64(r.Total - r.Free)}, nil
	}
	return o.FS.GetDiskUsage(o.Dir)
}
