// Package streams is where a node keeps the messages of its streams: files, one for each segment, which readers read by themselves.
//
// Guarantees: what was written before Collect is on disk once Unsaved.Sync has come back, and what Collect has told describes it.
// Messages are read as they were written, or the reader gets ErrDamaged. A reader gets every message from its place on, in order, but for
// what was removed before it came there.
//
// Not guaranteed: anything that was written after the last Collect, which whoever opens the files again writes once more.
//
// Concurrency: who writes is one goroutine. Readers are of any, each of one at a time; so is Unsaved.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package streams
