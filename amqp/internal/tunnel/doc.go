// Package tunnel lets a protocol's front end run in a sidecar. Session implements endpoint.Session by frames of an exact
// connection, and the functions for nodes reverse that. amqp/sidecar/DESIGN.md gives the reasons.
//
// Guarantees: Command returns only commands that the front end of AMQP 1.0 could have made at the node itself.
//
// Not guaranteed: that a lookup sees the effect of a command without a reply.
//
// Concurrency: a Session follows the rules of endpoint.Session. Its Pipe belongs to the sidecar's goroutines.
package tunnel
