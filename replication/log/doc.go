// Package log is a node's write-ahead log. It stores the Raft entries, hard states and truncation
// points of all groups in one sequence of segment files, with one write and one fdatasync for
// everything that waits (group commit). DESIGN.md has the format and the reasons.
//
// Guarantees: when the done callback of a Write with Sync runs, that write and all earlier ones
// survive a power loss. Group implements raft.Storage over everything appended, synced or not. Open
// discards a torn write, and makes durable whatever it keeps of an unsynced write or a failed sync.
// Corruption of synced data fails Open with a DamageError that names the file and offset. With a
// Tolerance, Open continues, and reports any record that may be lost.
// Old bytes of a recycled file never pass for records. A segment is
// removed only when no group needs it, and never holds the only copy of a vote, term or
// truncation point.
//
// Not guaranteed: that a Write without Sync survives more than the end of the process. Zeros in
// place of the last second's writes look like a torn write, unless the log was closed cleanly.
//
// Concurrency: Log and Group are safe from any goroutine. A group's Appends take effect in call
// order, so one goroutine should make them. The done callbacks run in order on the writer's
// goroutine, and must not block.
//
// Lock order: a goroutine takes the locks of one line only from left to right. It may skip locks.
//
//	Log.dropMu, Log.sparesMu, Log.segmentsMu, segment.readers
//	Log.dropMu, Group.mu, Log.mu
//	Log.fullMu, Log.mu
//
// Options.Full runs under Log.fullMu. Drop waits for the writer while it holds Log.dropMu, so
// neither Options.Full nor a done callback may call Drop.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package log
