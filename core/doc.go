// Package core is the deterministic state machine of one Raft group. A Machine holds the group's
// vhosts with their exchanges, bindings, queues, sessions, consumers and unacknowledged deliveries.
// Apply is the only function that changes them. Code that only reads gets a View.
//
// Guarantees: the same entries give the same state and effects on every replica, whatever the
// node, the time or the hardware. Equal states have an equal Fingerprint. Apply never fails on a
// well-formed entry of a known version: a refused command is an effect with a Code and a text.
//
// Not guaranteed: durability (see core/store) or replication. Effects may repeat after a restart.
//
// Concurrency: none. A Machine and its View belong to one goroutine at a time.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
//
// # Where code belongs
//
// Take the first that fits:
//
//  1. Code that needs no objects is in a package below internal.
//  2. Code that changes an object, and those that it links to, is a method of that object. It takes a
//     context to count its steps, record changed rows and emit effects.
//  3. A read for other packages is a method of View.
//  4. A command, and whatever must find objects or can close a channel, is a method of Machine.
//
// The packages below internal are:
//
//   - settings: the names, checks and parsed values of the arguments of queues, exchanges and consumers
//   - policies: the keys of policies, their checks, and their merging with arguments
//   - system: the system group's users, permissions, registry of vhosts and parameters, with their commands
//   - annotation: a message's dead-letter history, and the headers that the broker adds to a delivery
//   - route: the routing table, and the matching of each type of exchange
//   - ready, ledger: a queue's ready messages and priority lanes; a channel's deliveries in flight
//   - grouping, groupkey: a queue's index of message groups; the key of a message's group
//   - codec, packed: the encoding of rows; compact tables for the rows of a backlog
//   - overtake: whether a command may pass one that waits
//   - timerheap, logref: the order of deadlines; the counts of references to the log
//   - restoreplan, arrival, sizes: the items of a restore; the estimated ages of a fragment's messages; sums of bytes
//   - effect, positions, lineage: the effects and their encodings; the positions of streams; names of messages across promotions
//
// # Files
//
// Files form groups by the first word of their names, and (_word) stands for the file group_word.go. Each field of
// the state has one group as its owner. That is the group which owns its struct, unless the field serves a single
// feature, as vhost.pulls does. A group may assign its own fields, and certain ones of the groups that it
// "writes". cmd/internal/testing/tidy/testdata/core-owners.txt lists those fields, and a test refuses any other writer.
//
//	annotations  what the broker or a consumer adds to a message, as rows; packing them
//	               Owns: annotations, remarks. Writes: machine, row.
//	arguments    refusals of a declare's or consumer's arguments; arguments that have no effect
//	audit        the check of all invariants, in builds with the tag "assertions"
//	binding      binding and unbinding
//	               Owns: binding, and the lists of bindings. Writes: exchange, row.
//	budget       the costs of work in steps, the limits for a command, and a vhost's share
//	               Owns: Work. Writes: machine.
//	channel      opening and closing channels, replies, refusals, confirms, basic.qos; deliveries in flight (_flight)
//	               Owns: channel. Writes: consume, machine, row, session.
//	consume      consumers, cancels, basic.get, deliveries, credit, single active consumers, acknowledgement timeouts
//	               Owns: consumer. Writes: channel, machine, queue, row, teardown.
//	context      the context, and the recording of changed rows
//	               Owns: context. Writes: row.
//	counters     statistics, which are not replicated; the code that causes an event counts it
//	               Writes: session.
//	deadletter   dead-lettering; letters that wait for their record or a route (_pending)
//	               Owns: letterRow. Writes: delayed, machine, queue, vhost.
//	deferred     commands that wait for their vhost's turn
//	               Owns: deferredCommand. Writes: budget, context, machine, row, timers, tx.
//	delayed      messages that wait for a delay, a retry or a delivery time
//	               Owns: delayed. Writes: annotations, deadletter, machine, queue, row, vhost.
//	duplicates   exchanges and queues that deduplicate by a header
//	               Owns: keyCache, storedKey. Writes: budget, deadletter, machine, publish, row, tx.
//	effect       the output of Apply; its encoding (_codec) for nodes without a replica (_feed)
//	               Writes: node.
//	exact        exact sessions, which a sidecar resumes: transcripts, leases, repeated commands
//	               Owns: transcript, page. Writes: channel, consume, machine, query, row, session, tx.
//	exchange     declaring and deleting exchanges; the built-in ones (_builtin); hashing exchanges
//	               Owns: exchange. Writes: binding, duplicates, queue, row.
//	exported     the names from internal packages that core's API includes
//	fingerprint  the hash of the state, the list of all rows, and the end of an entry
//	               Owns: Machine.dirty. Writes: context, machine, row, tx.
//	fragment     vhosts that span several groups: what they refuse, and the copying of their topology
//	               Owns: fragmentRow, standIn. Writes: budget, deferred, machine, session.
//	groups       message groups: order by key among competing consumers
//	               Owns: groupsRow. Writes: machine, queue.
//	header       the group's header row and this cluster's local row, whose fields belong to their features
//	               Owns: header, local.
//	level        feature levels, and what a new one changes in the stored state
//	               Owns: headerRow.Level. Writes: row, tx.
//	limits       fixed limits, the users' quotas (_users), and counts of how often a limit was reached
//	               Owns: bounds, usage. Writes: subscriber.
//	link         replication to a standby: replay, fences, promotion, failover, the modes of confirms
//	               Owns: link, Fence. Writes: consume, delayed, machine, node, pull, queue, row, session, vhost.
//	log          the message contents in the log that the state refers to
//	machine      Machine and View, Apply, and the dispatch of commands
//	               Owns: current, scratch. Writes: context, node, publish, row.
//	node         registrations, addresses and alarms of nodes; the loss of unsynced entries
//	               Owns: node, reserveRow. Writes: machine, vhost.
//	observe      incidents of messages, for searches of the message history
//	               Owns: observation.
//	policy       storing and matching (_match) policies; deriving the settings of a queue or exchange
//	               Owns: policy, queue.set. Writes: budget, deferred, queue, row, vhost.
//	publish      the path of a published message, from its command to its confirm or return
//	               Owns: publication. Writes: budget, exchange, queue, teardown, vhost.
//	pull         moving messages between the fragments of a vhost
//	               Owns: pulls. Writes: annotations, budget, delayed, row, trace, vhost.
//	query        a View's listings and their types; previews for early answers
//	               Writes: channel, publish, session.
//	queue        declaring, deleting, purging and pausing queues; moves; ready messages (_ready); TTLs and length limits (_expiry)
//	               Owns: queue. Writes: channel, duplicates, machine, observe, row, session, settle, vhost.
//	relocate     moving a vhost to other groups: the export and import of all its rows
//	               Owns: copyRow. Writes: binding, channel, consume, delayed, exact, exchange, machine, node, policy, publish, pull,
//	               queue, repair, row, session, sidetable, stream, trace, tx, vhost.
//	repair       an operator's commands for single messages
//	               Owns: sessionTally. Writes: delayed.
//	restore      reading one vhost out of a backup (_salvage), and rebuilding it
//	               Owns: restoredBacklog. Writes: machine, relocate, session, vhost.
//	route        routing by selectors, CC keys and properties
//	               Writes: publish.
//	row          table numbers, checkpoints (_checkpoint) and loading (_load)
//	               Owns: meta, series. Writes: binding, budget, channel, fingerprint, machine, node, queue, session, tx.
//	session      sessions: attach, end, resume, takeover, limits, deduplication of publishes
//	               Owns: session, window, publisher. Writes: budget, channel, consume, exact, machine, query, queue, row, teardown,
//	               timers.
//	settle       acknowledgements, rejects, requeues, counts of failures and delivery limits
//	               Owns: loop, releases. Writes: annotations, channel, machine, queue, tx, vhost.
//	sidetable    optional per-message rows, and the parts of large bodies
//	               Owns: sideRow, content. Writes: row.
//	stream       streams, their segments and retention, their consumers (_reader), and their positions
//	               Owns: streamState, position, bookmark. Writes: row, session.
//	subscriber   MQTT: subscriptions, exactly-once handshakes, retained messages and wills
//	               Owns: subscriber, storedMessage. Writes: budget, channel, delayed, fragment, machine, publish, query, queue, row,
//	               session, vhost.
//	system       connects package system to the fingerprint, the checkpoints and the effects
//	               Owns: systemRow. Writes: row.
//	teardown     work that is too large for one command, and continues in Ticks
//	               Owns: task. Writes: budget, channel, consume, deferred, machine, session, tx.
//	timers       deadlines and Ticks; the time and room that clients get back after an outage
//	               Owns: queueSlack, vhostDelays. Writes: budget, consume, context, deferred, delayed, exact, machine, queue, session,
//	               subscriber, vhost.
//	trace        message tracing
//	               Owns: traced. Writes: row.
//	tx           transactions
//	               Owns: pending, settled. Writes: budget, channel, consume, delayed, exact, machine, publish, query, session, vhost.
//	usage        the bytes and the memory of a vhost or queue
//	vhost        creating and deleting this group's vhosts, their limits and parameters
//	               Owns: vhost, vhostParameter. Writes: fragment, machine, row.
//	watch        reports for the event exchange (_events) and the firehose, and the queues that hold them
//	               Owns: reportAccess. Writes: machine, publish, session.
package core
