// Package autobackup runs backups inside a node: the automatic backups of a cluster, and single
// backups that an administrator downloads. DESIGN.md gives the reasons.
//
// Guarantees: a plan is stored only after every reachable node has written to its destination. Old
// backups are removed only after the newer ones are verified. A continuous backup is reported as
// running only while it has every change that is older than ten seconds. A restored cluster writes
// nothing to the destination until its plan is set again. No status contains the S3 keys.
//
// Not guaranteed: that only one node writes during a change of the leader. The format of a backup
// tolerates several writers.
//
// Concurrency: all methods of Service are safe from any goroutine.
package autobackup
