// Package datadir is a node's data directory: its lock, its identity, its layout, and the file
// system through which everything in it is read and written.
//
// Guarantees: a directory serves one process at a time, and only the node and cluster that it was
// created for. One written by a newer version is refused and left unchanged. Replace and Remove
// are atomic and survive a power cut. Errors name the directory and the remedy. A missing or wrong
// encryption key fails Open, which has then changed nothing. On a ReadOnly file system no call changes a byte.
//
// Not guaranteed: that the log and the store inside are undamaged; their packages check that.
//
// Concurrency: Claim and ReplaceClusterID are called before the node runs. Everything else may be
// called from any goroutine.
package datadir
