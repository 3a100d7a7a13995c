// Package wire encodes and decodes AMQP 0-9-1 frames, content headers and method arguments.
//
// Guarantees: decoding never panics and never allocates for an announced length. It returns views
// of the input, and a string for each name. Field tables stay encoded. Methods that occur once per
// message are decoded and encoded without allocation.
//
// Not guaranteed: that a field table or property list is well-formed (package message checks that),
// or that a method is valid in the connection's state.
//
// Concurrency: values and pure functions.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package wire

//go:generate go run ./internal/gen methods.go internal/gen/amqp0-9-1.stripped.extended.xml internal/gen/access.xml
