// Package tokenfile reads token files, the same way on the primary, on the standby and for the
// witness.
//
// Guarantees: blank lines and lines that begin with # are never tokens.
//
// Not guaranteed: that a token is long enough: the primary checks that.
//
// Concurrency: pure functions.
package tokenfile
