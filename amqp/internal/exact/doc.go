// Package exact encodes the frames of the exact resume, an extension of AMQP 0-9-1. amqp/sidecar/PROTOCOL.md
// specifies them.
//
// Guarantees: decoding never panics, and allocates no more than a multiple of its input. It ignores bytes
// after the last known field, so a later version can append fields.
//
// Not guaranteed: that a frame is valid in the connection's state.
//
// Concurrency: values and pure functions.
package exact
