// Package ready holds the ready messages of one queue, as a list of small pointer-free references
// sorted by message number. Notes hold the expiry time, body size and group of the messages that
// need them. Lanes are the lists of a queue with priorities.
//
// Guarantees: pushing a new message and popping the first are O(1). Requeueing a message at its
// original position, or removing one from the middle, moves at most one chunk. A reference takes 24
// bytes, in chunks of up to ChunkRefs that a Pool recycles. In the middle of a long list, references
// and notes are packed into about a quarter of their size. Sparse neighbours are merged, and an
// empty list keeps at most one small chunk. Each chunk is a checkpoint row, and only changed
// chunks are reported.
//
// Not guaranteed: that references are valid. The package interprets only the lane in their flags.
//
// Concurrency: none. A List and its Pool belong to one goroutine at a time.
package ready
