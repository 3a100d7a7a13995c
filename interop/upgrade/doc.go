// Package upgrade proves that one version of the broker can take the place of another: releases.txt names every release,
// and Release.Binary builds one from the repository's history, so that its nodes can run beside this version's.
//
// Guarantees: a release is built once, whoever asks, and kept in the user's cache folder under its commit.
//
// Not guaranteed: anything about versions that were never released.
//
// Concurrency: everything may be called from several tests, and processes, at once.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package upgrade
