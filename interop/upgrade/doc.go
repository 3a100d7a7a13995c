// Package upgrade tests that this version can replace every release. releases.txt lists the
// releases, and Release.Binary builds one, for tests that run it.
//
// Guarantees: each release is built once, and kept under its commit in the user's cache directory.
//
// Not guaranteed: versions that were never released.
//
// Concurrency: safe for use by several tests and processes at once.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package upgrade
