// Package positions has the rules for the places at which the readers of a stream continue. A position has a name, and
// belongs to its stream. A client chooses that name, or the broker derives it from the reader's named session.
//
// Guarantees: a reader never gets a position of another reader if that could make one of them skip a message.
//
// Not guaranteed: that the readers of one session with equal arguments and new tags get their own positions back, unless
// they start in the same order.
//
// Concurrency: none. The rules are part of the log's format.
package positions
