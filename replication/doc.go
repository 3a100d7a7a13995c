// Package replication carries batches of commands through Raft to the state machines of all nodes.
// It has the Raft groups, membership, snapshots, and the submitter, which gets each batch applied
// exactly once and in order. The groups share a log (replication/log) and a peer transport
// (replication/transport). DESIGN.md has the reasons.
//
// Guarantees: commands that Submit accepts are applied exactly once and in call order, across
// leader changes, while the node stays registered. Machine.Apply gets an entry only when a majority
// of the voters, and this node, have it on disk. A failed sync ends the process (Options.Fatal). A
// standby's group proposes only what Replay and ControlLocal give it.
//
// Not guaranteed: that submitted commands are applied after the node loses its registration. Its
// clients are then disconnected, and their unconfirmed commands are dropped. A request sent with
// Ask may get no response.
//
// Concurrency: Node and Group are safe from any goroutine. A Machine's methods are called only from
// its group's apply goroutine, unless they are marked as safe.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
//
// # Lock order
//
// Most state belongs to one goroutine and has no lock. A goroutine takes locks only in the order of
// these tiers, and holds at most one lock of each tier:
//
//  1. Node.adding. AddGroup holds it while it opens a group, and Stop while it closes the submitters.
//  2. history.mu, openSnapshot.mu and hashes.mu. The first is held while segments are dropped, the
//     second while a snapshot is written to its receiver, and the third across Machine.RollingHash.
//  3. Every other lock of this package. No lock of this package or of the log is taken under them.
//
// The locks of the state machine, the log and the transport come after tier 2. The log calls back
// into tier 3 only: from its done callbacks, and from Options.Full.
//
// Two locks of tier 3 are held across foreign code. Observer.Changed runs under Group.statusLock,
// and an incoming snapshot stream is closed under snapshots.staging. Neither may call into the Group.
//
// # Files
//
// A group and its goroutines:
//
//	api            Options, Status and the errors of Submit
//	machine        the interfaces to the state machine: Machine, Codec, Observer
//	interfaces     the interfaces to the log and the network, and a node's services to its groups
//	node           starting and stopping a node, and dispatching its peers' frames
//	groups         a node's table of groups
//	group          a group's state, and the loop of its goroutine
//	inbox          the event queue of that goroutine
//	apply          the apply goroutine, which runs the state machine
//	storage        Raft's writes to the log, its messages to peers, and recovery at start
//	damage         reading damaged entries from other replicas, and repairing the log
//	acks           suppression of repeated acknowledgements
//	status         a group's Status
//	manual         a node without goroutines, for simulations
//	raftlogger     Raft's log messages
//	wire           the payloads of frames between nodes
//
// From Submit to an entry:
//
//	submitter      batching and back-pressure
//	bulkwindow     the limit on large submits
//	turns          sharing the windows among tenants
//	headroom       turning a large batch into an entry without a copy
//	register       a node's registration, and sending its batches to the leader
//	leader         accepting batches in order, and proposing entries
//	insist         waiting for a condition, and repeating control commands
//	committed      the read index
//
// Members and replicas:
//
//	conf           a group's membership and its encoding
//	cluster        membership requests, the admission of peers, and leader balancing
//	members        the leader's handling of membership requests
//	introductions  admitting voters that joined while this node was away
//	moves          moving a replica to another node
//	rebuild        discarding a replica, and founding a group
//	remote         groups without a local replica, and the leader's bulletins
//	remote_term    a node outside a group whose term is later than the leader's
//	feed           sending and receiving the effects for a node without a replica
//	recovery       reducing a membership to one node after the loss of a majority
//	ask            requests between nodes that bypass Raft
//	reachable      when a peer was last heard from
//
// Snapshots and the log's size:
//
//	snapshot       taking, sending and receiving snapshots for followers
//	snapshot_room  the disk space of an incoming snapshot
//	opensnapshots  closing all snapshots when the node stops
//	retention      the log that is kept for a follower after its snapshot
//	reclaim        checkpoints, dropping segments, and evacuation
//	erase          dropping the log, the images and the history regardless of space
//	history        the states and segments that are kept for searches of the message history
//
// Standbys and backups:
//
//	standby        replaying a primary's entries, and reports of a standby's position
//	linkread       reading the log, and its rolling hash
//	linkrelay      relaying such reads to a node with a replica
//	export         snapshots for a standby or backup
//	linkexport     fetching such a snapshot from another node
//	linklend       sending it to that node
//	holds          the log that is retained for standbys and backups
//	images         copies of the store from which a former primary rewinds
//
// Durability classes, time and faults:
//
//	unsynced       the memory class
//	relaxed        the confirmed class
//	thrift         delaying the messages to followers that no client waits for
//	doubt          replicas that may have lost acknowledged entries
//	amnesia        replicas that may have lost their votes too, or all their data
//	reminders      detection of a data directory that is empty or an older copy
//	solo           the check that an only voter is not a copy from before its group grew
//	standing       the rules by which a replica may vote, campaign and take entries
//	survey         a starting voter's search for a longer log
//	formation      whether the first members may elect their first leader
//	clock          the timestamps of a group's entries
//	clocks         the nodes' clocks, and the time on which they agree
//	beacon         a node's periodic status message
//	diskwatchdog   detection of a disk that hangs or is full
//	delays         how long the node has waited for its processor and its network
//	stall          detection of an apply goroutine that makes no progress
//	faults         nodes that cannot take part because of their data
//
// A file such as holds_moves.go continues the subject with which its name starts.
package replication
