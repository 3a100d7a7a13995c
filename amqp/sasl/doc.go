// Package sasl parses the responses of the SASL mechanisms PLAIN (RFC 4616), AMQPLAIN and EXTERNAL
// (RFC 4422).
//
// Guarantees: a malformed response is an error, never a panic. The caller's frame bounds its size.
//
// Not guaranteed: that the credentials are valid; package auth checks that.
//
// Concurrency: pure functions.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package sasl
