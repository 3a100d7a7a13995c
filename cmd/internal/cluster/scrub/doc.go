// Package scrub searches a node's files for damage, and repairs the store. If damage cannot be repaired in
// place, it sets the node's data aside, so that the node copies everything from the others. See DESIGN.md.
//
// Guarantees: the search reads at most 2 MiB a second, and works for at most a hundredth of the time. Data is
// set aside only if other voters of each group have just answered that they have it.
//
// Not guaranteed: the search reads through the page cache, and leaves out rewind images and the message
// history.
//
// Concurrency: a Service works in its own tasks. The functions are for a node that is not running.
package scrub
