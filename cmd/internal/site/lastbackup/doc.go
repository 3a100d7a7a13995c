// Package lastbackup keeps the time of a cluster's last good backup on every node, and that of each
// outside job, for the health verdict and the metrics.
//
// Guarantees: the time never moves back while the node runs, and Note never sets it to the future.
// It is saved in the data directory, and reaches every running member within ten seconds. A damaged
// file does not stop the node. The jobs are replicated, so they outlast a promotion, but not a restore.
//
// Not guaranteed: that the backup still exists, or that a time which was noted just before a crash
// is saved. A job's time may be two minutes behind. Two hosts of one name count as one.
//
// Concurrency: one goroutine runs each Task. All other methods may be called from any goroutine.
package lastbackup
