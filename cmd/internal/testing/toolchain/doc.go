// Package toolchain runs the go command and gotestsum for the programs behind the make targets, and
// recognises the output of tests that were built for exact replay.
//
// Guarantees: the variable GO selects the go command, as it does in the Makefile. The error of a
// failed command includes the command's standard error.
//
// Not guaranteed: that Overlay works outside the module's root directory.
//
// Concurrency: all functions are safe for concurrent use.
package toolchain
