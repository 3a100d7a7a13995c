// Package lapin runs ordinary programs with the Rust client lapin against the built broker.
//
// Guarantees: lapin and all that it depends on are the releases that programs/Cargo.lock pins.
//
// Not guaranteed: other versions of the library or of Rust (1.88 or later).
//
// Concurrency: each test runs its own processes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package lapin
