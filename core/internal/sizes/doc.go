// Package sizes adds up the bytes that a vhost stores, and estimates the memory of its objects.
//
// Guarantees: the sums are exact if every addition is removed with the same size.
//
// Not guaranteed: exact memory. No rule of the state machine may depend on this package.
//
// Concurrency: none.
package sizes
