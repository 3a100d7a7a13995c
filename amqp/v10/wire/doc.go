// Package wire encodes and decodes AMQP 1.0 frames: performatives, SASL frames, and the composite
// types within them (termini, delivery states, errors).
//
// Each composite type is a struct whose fields method lists its fields once, in order, for both
// decoding and encoding. A nested composite value stays encoded until Decode is called on it.
//
// Guarantees: decoding never panics, never allocates for an announced length, and names an invalid
// field. Frames that occur once per message (transfer, flow, disposition) need no allocation.
// Encoding writes all fields, unset ones as null, because some clients read them by position.
//
// Not guaranteed: that a frame is valid in the connection's state, or that its values are
// consistent.
//
// Concurrency: values and pure functions.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package wire
