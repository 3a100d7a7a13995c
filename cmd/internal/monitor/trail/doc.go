// Package trail copies the changes in a node's audit log into the system group, so that they reach the standbys and the
// backups with the data. The local file is the outbox: a node without a quorum, or of a standby, hands its records over later.
//
// Guarantees: a record is stored once, however often it is handed over, also after a restart. Records stay for Retention,
// unless the log exceeds BytesMax. Then the actor that holds the most loses its oldest ones.
//
// Not guaranteed: the records of a node that loses its volume before it has handed them over, or of a standby whose token
// may only read. Records are ordered by their nodes' clocks.
//
// Concurrency: everything may be called from any goroutine.
package trail
