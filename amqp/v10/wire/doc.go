// Package wire is the frames of AMQP 1.0 and what they say: performatives, SASL's frames, and the composite types
// within them (termini, delivery states, errors).
//
// Each composite type is a struct whose fields method names its fields once, in their order; it serves reading and
// writing. Composite values within another (a state, a terminus) are views of encoded octets, read by Decode where
// somebody wants them.
//
// Guarantees: reading takes no memory for what a length field promises, never panics, and names the field that is
// wrong. A frame that comes once per message (transfer, flow, disposition) is read and written without allocation.
// What is written has all its fields, unset ones as null: some clients read them by position.
//
// Not guaranteed: that a frame is allowed where it came, or that its values make sense together.
//
// Concurrency: values and pure functions.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package wire
