// Package core is the deterministic state machine of one Raft group. A Machine holds the group's
// vhosts with their exchanges, bindings, queues, sessions, consumers and unacknowledged deliveries.
// Apply is the only function that changes them.
//
// Guarantees: the same entries give the same state and effects on every replica, whatever the
// node, the time or the hardware. Equal states have an equal Fingerprint. Apply never fails on a
// well-formed entry of a known version: a refused command is an effect with a Code and a text.
//
// Not guaranteed: durability (see core/store) or replication. Effects may repeat after a restart.
//
// Concurrency: none. A Machine belongs to one goroutine at a time.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
//
// # Files
//
// A file's name starts with its subject:
//
//	annotations  data that the broker or a consumer adds to a message, and its rendering
//	arguments    comparison of the arguments of a repeated declare
//	audit        the check of all invariants, which only tests and the simulation call
//	binding      bindings
//	budget       the step counter, which bounds the work of a command
//	cancel       removal of consumers
//	channel      channels, replies, refusals and confirms
//	consume      consumers, their credit, deliveries and acknowledgement timeouts
//	counters     statistics, which are not replicated
//	deadletter   dead-lettering
//	deferred     commands that wait for their vhost's turn
//	delayed      messages that wait for a delay or a retry
//	duplicates   exchanges and queues that deduplicate by a header
//	effect       the output of Apply
//	exact        exact sessions, which a sidecar resumes, and their transcripts
//	exchange     exchanges, and the table of the built-in ones
//	fingerprint  the hash of the state, and change tracking
//	fragment     vhosts that span several groups, and the copying of their topology
//	groups       message groups: order by key among competing consumers
//	header       the group's header row and this cluster's local row
//	level        feature levels
//	limits       fixed limits, the users' quotas, and counts of how often they were reached
//	link         replication to a standby: replay, fences, promotion
//	log          reference counts of message contents in the log
//	machine      the state machine itself, Apply and the dispatch of commands
//	node         registrations, addresses and alarms of nodes
//	observe      incidents of messages, for searches of the message history
//	policy       policies
//	publish      the path of a published message
//	pull         moving messages between the fragments of a vhost
//	relocate     moving a vhost to other groups
//	repair       an operator's commands for single messages
//	restore      restoring one vhost from a backup
//	query        read-only queries and listings
//	queue        queues, priorities, expiry, purges and moves
//	route        routing by selectors, CC keys and properties
//	row          encoding, checkpoints and loading
//	session      sessions: attach, resume, takeover, deduplication
//	settings     queue settings from arguments and policies
//	settle       acknowledgements, rejects and requeues
//	sidetable    optional per-message rows
//	stream       streams and their consumers
//	subscriber   subscriptions, exactly-once handshakes, retained messages and wills
//	system       the system group: users, permissions, the vhost registry
//	teardown     work that is too large for one command, and continues in Ticks
//	timers       deadlines and Ticks
//	trace        message tracing
//	tx           transactions
//	vhost        vhosts and their parameters
//	watch        reports for the event exchange and the firehose, and the queues that hold them
package core
