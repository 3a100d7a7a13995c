// Package feature has the table of feature gates: one row for each change of behaviour that waits
// for a feature level. Code asks for its row, and never compares a level with a number.
//
// Guarantees: a row keeps the level with which it was released. A gate is a constant, so asking for
// it costs one comparison.
//
// Every group that serves has at least the level Floor, so code outside the state machine takes the
// gates up to that level for open.
//
// Not guaranteed: that a group's level is known. A level of 0 closes every gate.
//
// Concurrency: the package has no state.
//
// # Adding a row
//
// A change needs a row if an older version could not read its commands or rows, or would apply the
// same log differently. Give the row the level entry.Level, unless that level has been released: then
// raise entry.Level first. Add the row to testdata/levels.txt. If the state machine asks for the
// row, add a case to core/testdata/levels/gates.txt, which shows both behaviours.
package feature
