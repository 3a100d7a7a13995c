// Package frames has the frames and the closes of AMQP 0-9-1, as a sidecar passes them on.
//
// Guarantees: a Frame has the bytes from which it was parsed, so that nothing is encoded again.
//
// Not guaranteed: that a method's arguments are well-formed. The node checks them.
//
// Concurrency: values and pure functions.
package frames
