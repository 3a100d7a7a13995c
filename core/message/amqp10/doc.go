// Package amqp10 implements the AMQP 1.0 type system and message sections, as far as the endpoint
// needs them to accept a message and the state machine needs them to route it.
//
// An encoded value is a constructor byte followed by its data. Values stay encoded slices of the
// input where possible; Parse converts them to Go values.
//
// Guarantees: Next and Parse never panic, nest at most 32 levels, and allocate at most a few words
// per byte of input, whatever its counts and sizes claim. That includes arrays of zero-width
// elements. Append encodes every value that Parse returns, with the same types, in space linear in
// the input. A Body validates a message body in pieces of any size, and keeps none of it.
//
// Not guaranteed: that strings in sections after the first are UTF-8, unless they were parsed.
//
// Concurrency: values and pure functions. A Body belongs to one goroutine.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package amqp10
