// Package streams stores the messages of a node's streams, in one file per segment. Readers read
// the files directly.
//
// Guarantees: messages written before Collect are on disk once Unsaved.Sync returns, and the rows
// that Collect reported describe them. A reader gets messages as they were written, or ErrDamaged.
// It gets every message from its offset on, in order, except those that retention removed first,
// and those that it reports as skipped for its filter.
//
// Not guaranteed: messages written after the last Collect. The caller writes them again after
// reopening the files.
//
// Concurrency: one goroutine writes. Each Reader and each Unsaved belongs to one goroutine at a
// time, which may be any.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package streams
