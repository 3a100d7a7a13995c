// Package capacity measures what takes a node's memory and disk, and estimates how long the rest lasts.
//
// Guarantees: measuring takes a bounded share of the time, and reads a group's state in portions. A
// single jump, or a use that rises and falls, is not reported as growth.
//
// Not guaranteed: that the parts of the memory are exact, or include the queues of a group that
// is stalled. Growth is unknown for three minutes after a start.
//
// Concurrency: Last may be called from any goroutine.
package capacity
