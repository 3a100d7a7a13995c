// Package bunny runs ordinary programs with the Ruby client bunny against the built broker.
//
// Guarantees: the library is Debian's package ruby-bunny. The programs know only the broker's
// addresses.
//
// Not guaranteed: other versions of the library or of Ruby.
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package bunny
