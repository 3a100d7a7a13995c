// Package ledger keeps an application's input until no node can need it again.
//
// Guarantees: a publish is accepted once its last frame has arrived. From then on it is stored at a node, kept here, or
// counted in the result of Ledger.Discard or Ledger.CopyPublishes. A node can store all of the log without further input,
// because the log never ends within a well-formed message: those wait outside it, or enter it as pieces.
//
// Not guaranteed: a bound on the memory. The caller stops the input.
//
// Concurrency: none. A Ledger does no I/O, and reads no clock.
package ledger
