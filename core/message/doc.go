// Package message defines how a message is stored: the publisher's own bytes, with enough structure
// to route and deliver them. It also has the codec of field tables, in which arguments and headers
// are written.
//
// Guarantees: content is immutable, and is delivered byte for byte as it was published. Decoders
// limit depth, element count and size before they allocate, and never panic.
//
// Not guaranteed: that a record's properties are well-formed beyond their length. The endpoint that
// accepts a message validates them.
//
// Concurrency: values and pure functions.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package message
