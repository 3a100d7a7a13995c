// Package cli tests the command line as an operator uses it: the daily subcommands, and the files
// that people write for it.
//
// Guarantees: the tests use only the binary, which UNDERSTUDY_BINARY may name, and loopback.
//
// Not guaranteed: the exact wording of any output.
//
// Concurrency: tests run in parallel, each with its own node.
//
// Not a supported API: it has only tests.
package cli
