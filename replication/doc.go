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
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package replication
