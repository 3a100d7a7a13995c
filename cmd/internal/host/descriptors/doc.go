// Package descriptors divides the process's file descriptors among its ports, so that clients
// cannot use up those that the log and the store need.
//
// Guarantees: for a limit of 256 or more, the shares and the log's open files together never exceed
// the limit. The shares are independent, so the admin port stays reachable while AMQP clients are
// refused.
//
// Not guaranteed: room for a log that grows by more than a sixteenth of the limit while all clients
// stay connected; useful shares for a limit below 256.
//
// Concurrency: pure functions.
package descriptors
