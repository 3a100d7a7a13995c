// Package fragments keeps the topology of a fragmented vhost equal in all its fragments, and
// chooses the fragment of a connection. DESIGN.md gives the reasons.
//
// Guarantees: Change and Through return nil only when every fragment has the change, and begin it
// only while every fragment has a leader. A change that any fragment has reaches all of them,
// whichever nodes fail meanwhile. A fragment never returns to an older topology.
//
// Not guaranteed: that the fragments get a change at the same moment, or that a change has no
// effect after an error. Queue and Use leave out fragments that are unavailable.
//
// Concurrency: safe from any goroutine, except an apply goroutine. Any number of nodes may work on
// the same vhost at once.
package fragments
