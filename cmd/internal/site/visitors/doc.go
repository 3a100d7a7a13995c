// Package visitors remembers the applications that use a primary, but may have no open connection: the sidecars that
// have just reported, and the hosts that have recently closed a connection without one.
//
// Each node records its own visitors. The leader of a primary with a standby collects them, and replicates a summary
// whenever that changes, so both sites give the same answer.
//
// Guarantees: a sidecar's report needs the pass of an earlier login, and can only add a doubt about the sender's own host.
// The memory, the summary and the rate of its changes are bounded. If a sidecar does not fit, it counts as unverified.
//
// Not guaranteed: that a node remembers its visitors after a restart, or that a pass ends with its user.
//
// Concurrency: one goroutine runs each of Tasks. All other methods may be called from any goroutine.
package visitors
