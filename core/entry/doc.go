// Package entry defines the format of a group's Raft log: entries, the batches in an entry, and the
// commands in a batch.
//
// The group's leader builds an entry from a format version, its timestamp and one or more batches.
// A batch holds the commands of one node, with that node's id, incarnation and sequence number.
// Control batches have incarnation 0, and carry idempotent commands such as NodeUp, NodeDown,
// LeaderUp and Tick.
//
// Guarantees: decoding allocates in proportion to its input and never panics. An unknown version or
// command kind returns ErrUnknown; the group must then stop, not skip the entry. Encodings are
// self-delimiting.
//
// Not guaranteed: that a command is valid. The state machine decides that.
//
// Concurrency: values and pure functions.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package entry
