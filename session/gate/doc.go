// Package gate holds back what a node tells the clients of some vhosts until a standby has it too:
// the confirm modes "sync" and "bounded" of the vhosts' policies.
//
// The gate stands between a group's machine and the session.Broker: each run of effects passes
// Dispatch, from the apply goroutine. For a vhost in mode sync, an effect waits until the named
// standby has the entry that caused it, and the system group's entries that were applied by then.
// Only refusals and the replies that configure a channel pass, unless they follow a held effect on
// their channel. Streams are read without effects, so Kept and Reader stop their readers at the
// standby's position. Await does the same for any other direct read of messages.
//
// A vhost in mode bounded waits only while the standby is further behind than its policy allows,
// until the lag is half of that. Confirms and replies wait then; consumers do not. Slow names the
// vhosts whose publishers have to wait for as long.
//
// Which standby is waited for, and whether at all, is in the group's machine (core.Link). Decide,
// called regularly, has the group's leader propose each change: the first standby that has caught up
// after the policy was set holds the gate; one that is absent for longer than the policy allows
// degrades it, until it has caught up again. Without a standby that ever caught up nothing waits.
// Under automatic failover the group's guard (entry.Guard) takes the place of these proposals, and
// a vhost without a policy is in mode sync.
//
// Guarantees: the effects of a channel keep their order, and reach only the connection that they
// were made for. Everything of a vhost is released when that vhost stops waiting. A held delivery
// keeps no body in memory; Contents tells the store to keep it. The backlog of a client that is gone
// is dropped, and a client whose backlog exceeds a limit is disconnected. While no vhost of a group
// has a policy, Dispatch, Kept and each read of a stream cost one atomic load.
//
// Not guaranteed: a bound on the held results of publishes, other than Slow and merged confirms.
//
// Concurrency: safe from any goroutine, but Dispatch and Kept are called by one at a time for each
// group.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package gate
