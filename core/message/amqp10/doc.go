// Package amqp10 is the type system of AMQP 1.0 and the sections of its messages, as far as content that is kept in the
// log has to be read: by the endpoint that takes it in, and by the machine that routes it.
//
// A value is a constructor octet and what that announces. Encoded values are passed on as views wherever nobody needs
// more of them; Parse makes Go values of the rest.
//
// Guarantees: Next and Parse never panic, go no deeper than 32 levels, and take no more memory than a few words for each
// octet that is there, whatever counts and sizes claim: arrays of elements without octets included. Append
// encodes every value that Parse returns, with the same types, in space linear in the input. A Body checks a
// message's body in pieces of any size, and keeps none of it.
//
// Not guaranteed: that a text of a section beyond the first is UTF-8 where nobody has parsed it.
//
// Concurrency: values and pure functions; a Body belongs to one goroutine.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package amqp10
