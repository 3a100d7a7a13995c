// Package durability counts the system calls with which a node writes a message to disk, and checks what survives a kill.
//
// Guarantees: it detects a confirm that was sent before a majority had synced its batch, because
// sequential publishes share no batch. It also detects a clean close that precedes the durability
// of acknowledgements.
//
// Not guaranteed: that the disk keeps synced data.
//
// Concurrency: one cluster per test.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package durability
