// Package ledger holds the deliveries in flight of one channel, by delivery tag.
//
// Guarantees: tags are assigned in sequence from 1. Adding, finding and removing a delivery are
// O(1), apart from a binary search over the chunks. A chunk of up to ChunkRecords is freed when all
// its tags are settled, so one forgotten delivery keeps only one chunk. Records have no pointers.
// Each chunk is a checkpoint row, and only changed chunks are reported.
//
// Not guaranteed: that records are valid. The package does not interpret them.
//
// Concurrency: none. A Ledger and its Pool belong to one goroutine at a time; lookups modify it
// too.
package ledger
