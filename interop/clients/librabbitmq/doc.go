// Package librabbitmq runs ordinary programs with rabbitmq-c (librabbitmq) against the built
// broker.
//
// Guarantees: the library is Debian's package librabbitmq-dev; the programs are compiled with
// warnings as errors.
//
// Not guaranteed: other versions of the library.
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package librabbitmq
