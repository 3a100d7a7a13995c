// Package relocate moves a vhost to another Raft group, or into fragments.
//
// Guarantees: at most one copy of a vhost has clients, and a new copy serves only with the whole
// state of its origin. A move continues under any leader of the system group, also after a
// promotion. A move that is cancelled or fails leaves the vhost in its group.
//
// Not guaranteed: that the copying ends while the backlog grows faster than it is copied.
//
// Concurrency: the methods of Service may be called from any goroutine.
package relocate
