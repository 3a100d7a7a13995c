// Package certstest creates certificates for tests.
//
// Guarantees: each certificate has its own serial number, and is valid for localhost for an hour.
//
// Not guaranteed: the protections of a real CA. Keys are stored unencrypted in the test's
// directory.
//
// Concurrency: a test CA belongs to one goroutine.
package certstest
