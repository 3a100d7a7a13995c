// Command understudy is the broker and its command line. `serve` runs a node. The other subcommands
// call a running node's admin API, connect to it over AMQP, or work on a stopped node's data
// directory. This package declares flags, checks arguments and prints results; the logic is in the
// packages below cmd/internal/tools.
//
// Guarantees: results go to standard output, as a table or, with --json, as JSON. Warnings and
// progress go to standard error. A failure prints an error there and exits with 2 for wrong
// settings or usage, and with 1 otherwise. A table keeps its columns in later releases; new ones
// are added last.
//
// Not guaranteed: the wording of sentences and the width of columns. Scripts should use --json.
//
// Concurrency: one subcommand per process.
package main
