// Package liveheap measures a node's heap without its garbage.
//
// Guarantees: the result excludes the garbage from writing the profile that reports it.
//
// Not guaranteed: a steady result. The objects of requests in progress are included.
//
// Concurrency: Measure may be called from several goroutines.
package liveheap
