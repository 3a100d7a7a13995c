// Package pairing tests invitations and drills as an operator uses them: with the command line, on
// clusters of processes.
//
// Guarantees: tests use loopback and their own files, and stop what they start.
//
// Not guaranteed: anything about networks that lose or delay packets; package standby tests those.
//
// Concurrency: tests run in parallel, and with -long one after the other.
//
// Not a supported API: the package exports nothing.
package pairing
