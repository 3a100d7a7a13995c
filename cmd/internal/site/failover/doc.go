// Package failover decides when a standby takes over from its primary without an operator.
//
// The two sites share one Record in a witness store and change it only by compare-and-swap. The
// primary stops waiting for its standby only after the record says so, and the standby takes over
// only from a record that says that the primary waits. Decide is these rules as a pure function of
// a Site, a Node and the time. Package driver runs them. link/DESIGN.md has the reasons.
//
// Guarantees: whatever either site has confirmed or delivered in a sync vhost is in the history
// that survives, whatever the clocks, delays and leader changes. A witness that is unreachable,
// returns something that is not a record, or returns a record older than one seen before promotes
// nobody. If clocks run at about the same rate, the primary's lease ends before the standby serves.
//
// A cluster that is a copy of another, and a primary whose record another cluster has claimed, have
// a Doubt, and do not serve while the witness names another active site. Review is those rules.
//
// Not guaranteed: anything after the witness has lost an acknowledged write that the standby never
// saw, or after an operator has forced a promotion, a claim, or failover off. Service while two of
// the three parties are down.
//
// Concurrency: a Node belongs to one goroutine at a time. The rest are values.
package failover
