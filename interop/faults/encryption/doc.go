// Package encryption tests encryption at rest and encrypted backups from outside. interop/upgrade
// tests the encryption of a release's data.
//
// Guarantees: it finds a plain file of any name in a data directory, and a file key that a later
// process writes with.
//
// Not guaranteed: that it finds a keystream that one process uses twice. The tests that use
// atresttest watch every write for that.
//
// Concurrency: the short forms run in parallel.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package encryption
