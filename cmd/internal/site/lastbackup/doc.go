// Package lastbackup keeps the time of a cluster's last good backup on every node, for the health
// verdict and the metrics.
//
// Guarantees: the time never moves back while the node runs, and Note never sets it to the future.
// It is saved in the data directory, and reaches every running member within ten seconds. A damaged
// file does not stop the node.
//
// Not guaranteed: that the backup still exists, or that a time which was noted just before a crash
// is saved.
//
// Concurrency: one goroutine runs Task. Note and Age may be called from any goroutine.
package lastbackup
