// Package suite lets all tests of a package share a cluster.
//
// Guarantees: a cluster that is started with a TB runs until End is called.
//
// Not guaranteed: the methods of testing.TB that harness.Start does not use. They panic.
//
// Concurrency: a TB must not be used by two goroutines at once.
package suite
