// Package positions has the rules for the places at which the readers of a stream continue. A position has a name, and
// belongs to its stream. A client chooses that name, or the broker derives it from the reader's named session.
//
// Guarantees: a session's reader continues no later than any position that may have been its own.
//
// Not guaranteed: that it repeats nothing, if another reader of its session has equal arguments and their tags are new.
//
// Concurrency: none. The rules are part of the log's format.
package positions
