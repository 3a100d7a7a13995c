// Package sitemap knows what sidecars need to know about both sites: the nodes' client addresses, and how much
// of each group's log the standbys have. It also finds idle members for the connections of a crowded node.
// The sites exchange their addresses in the heartbeats of replication.
// A standby may contact only some nodes, so each node also asks the other members.
//
// Guarantees: Replicated never exceeds a position that each known standby has reported, and never blocks. It
// reports that there is no standby only if a majority of the members know none. While it is being called, its
// result is about a second old at most.
//
// Not guaranteed: that a node answers at an address. The addresses of another site are not stored on disk.
//
// Concurrency: one goroutine runs Task. The other methods may be called from any goroutine.
package sitemap
