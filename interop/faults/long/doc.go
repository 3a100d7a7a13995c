// Package long has the tests that take gigabytes or minutes: a large backlog, a forgotten
// unacknowledged message, a follower far behind, a node replacement, a thousand vhosts, a million
// deletions at once, thousands of reconnecting clients, and a lasting overload.
//
// Guarantees: with -long, the tests use the documented sizes and check the bounds on memory and
// disk. Without it they take the same steps with a hundredth of the messages. Times are logged.
//
// Not guaranteed: speed, which interop/bench measures.
//
// Concurrency: one cluster per test.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package long
