// Package diskspace is a node's account of its disk. The disk alarm reads it, and work that the
// broker does by itself reserves its space there first. DESIGN.md lists that work.
//
// Guarantees: reservations together never exceed the free space, and each leaves the share of the
// alarm's limit that its Priority states. A write that fails for lack of space corrects the account,
// whatever the file system reports. A disk of unknown size grants every reservation, and so does a
// nil Account.
//
// Not guaranteed: that a write into reserved space succeeds. Clients and other programs write
// without a reservation. Waiting reservations are not granted in order.
//
// Concurrency: everything may be called from any goroutine.
package diskspace
