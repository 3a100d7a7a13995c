// Package tokenfile reads the link's token files, the same way on the primary and on the standby.
//
// Guarantees: blank lines and lines that begin with # are never tokens.
//
// Not guaranteed: that a token is long enough: the primary checks that.
//
// Concurrency: pure functions.
package tokenfile
