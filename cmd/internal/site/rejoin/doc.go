// Package rejoin turns a fenced former primary into a standby of the promoted cluster, inside its
// running processes. The promoted cluster records a plan and offers it to each node. A node that
// accepts stops, moves its data aside, and starts again as a member of a new standby cluster.
//
// Any other site finds the new primary through the list of sites, and makes such a plan itself.
//
// Guarantees: no offer is sent unless automatic failover is enabled or an operator asks. A node that
// may still serve clients never accepts. Before it gives up its data, it has reached the promoted
// cluster with its own token and certificate. Its unreplicated messages are exported to a file. Its
// old data is removed only if that file and the new standby have all of it, and until then Undo puts
// it back. After a crash at any step, the next start continues.
//
// Not guaranteed: progress while the former primary has no quorum to commit its fence. DESIGN.md
// has the reasons.
//
// Concurrency: Prepare is called before the node runs. A Service may be used from any goroutine.
package rejoin
