// Package cost is `make cost`: it counts the work per message of this version and of the last
// release, and fails if a count has grown.
//
// Guarantees: the host's speed does not change the batches. A client sends a fixed batch in one
// write, and nothing else is sent until its result has arrived. Timers still add work to some
// windows of the load, so each count is the lower quartile of its windows.
//
// Not guaranteed: that work is seen which only a minority of the batches cause, such as a
// checkpoint. Instructions count only if they run for every message of a batch, and outside the
// kernel and Go's scheduler, allocator and collector. `make bench` shows the rest, and waiting.
//
// Concurrency: one cluster runs at a time.
package cost
