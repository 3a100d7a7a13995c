// Package overtake decides whether a command may pass one that waits.
//
// Guarantees: the result depends only on the two commands.
//
// Not guaranteed: that a command which must wait would really have been undone.
//
// Concurrency: the package has no state.
package overtake
