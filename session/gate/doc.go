// Package gate withholds a vhost's confirms, replies and deliveries until a standby has the entries
// that caused them. It implements the confirm modes "sync" and "bounded" of vhost policies.
//
// The gate sits between a group's state machine and the session.Broker: the apply goroutine passes
// all effects through Dispatch. In mode sync, an effect waits until the synchronous standby has its
// entry, and the system group's entries applied by then. Only refusals and replies that configure a
// channel pass, unless they follow a held effect on their channel. The reply to the end of a
// session always passes. Streams are read without effects, so Kept and Reader stop their readers at
// the standby's position. Await does the same for any other direct read of messages.
//
// The effects of an exact session all wait in mode sync, and never overtake each other.
// An early answer has no effect to hold, so its session asks StandbyHas first.
//
// In mode bounded, confirms and replies wait only while the replication lag exceeds the policy's
// limit, until it is down to half of that. Consumers do not wait. Slow lists the vhosts whose
// publishers are blocked meanwhile.
//
// The replicated state (core.Link) records which standby is synchronous, if any. Decide is called
// periodically and makes the group's leader propose each change. The first eligible standby to catch up
// after the policy was set becomes the synchronous one. If it lacks entries and makes no progress for longer
// than the policy allows, the gate is degraded until it catches up again. Nothing waits before a standby has caught
// up once. With automatic failover the group's guard (entry.Guard) replaces these proposals, and a
// vhost is in mode sync unless a policy or the cluster's mode, which the standby has, says otherwise.
//
// A node without a replica takes the state, the policies and each entry's index from its feed
// (Group.Feed), and holds everything while it does not have them. Its readers of streams are stopped
// by the gate of the replica that they read (Marked).
//
// Guarantees: a channel's effects keep their order, and reach only the connection that they were
// made for. All held effects of a vhost are released when it stops waiting. A held delivery keeps
// no body in memory; Contents makes the store keep it. A disconnected client's held effects are
// dropped, and a client with too many is disconnected. While no vhost of a group has a
// policy, Dispatch, Kept and each read of a stream cost one atomic load.
//
// Not guaranteed: a limit on held publish results, other than Slow and the merging of confirms.
//
// Concurrency: safe from any goroutine, but calls of Dispatch and Kept for one group must not
// overlap.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package gate
