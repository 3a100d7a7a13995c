// Package budget keeps each vhost within its limits, and within its share of a node. It measures what the vhosts store
// and publish, and grants them credit in session.Flow. The state machine only stores the limits.
//
// Guarantees: only the publishers of the vhost that has used up its credit wait, and nothing is dropped. A vhost without
// limits never waits while it is the only one in use. Before the alarm of a vhost's nodes, it waits if it holds more than
// shareFactor times the room that is left.
//
// Not guaranteed: an exact stop. docs/teams.md gives the margin. While a group cannot be read, its last measurement applies.
//
// Concurrency: everything may be called from any goroutine.
package budget
