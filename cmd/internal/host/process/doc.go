// Package process controls the process that a node runs in: the tuning of Go's garbage collector,
// stop signals, crash records, and settings that are read from pipes.
//
// Guarantees: the tuning affects only the use of CPU and memory. The content of a pipe is kept in
// memory, not in a file on disk.
//
// Not guaranteed: pipes, boot IDs, parent-death signals and ShutDownSockets on systems other than
// Linux.
//
// Concurrency: most functions change the state of the entire process, so only the code that starts
// and stops the node may call them.
package process
