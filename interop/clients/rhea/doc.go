// Package rhea runs ordinary programs with the Node client rhea for AMQP 1.0 against the built
// broker.
//
// Guarantees: rhea is the pinned release from the npm registry. The programs know only the broker's
// addresses.
//
// Not guaranteed: other versions of rhea or of Node (18 or later).
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package rhea
