// Package transient decides which errors of a network request may pass by themselves.
//
// Guarantees: errors of certificates and protocols are not transient, also inside a url.Error.
//
// Not guaranteed: that the failed request had no effect. Repeat only requests for which that is safe.
//
// Concurrency: safe from any goroutine.
package transient
