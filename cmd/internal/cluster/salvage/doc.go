// Package salvage makes the damaged data of a stopped node usable again, when no other copy exists.
//
// Guarantees: intact data is not changed. Each message whose body is unreadable is removed from its queue
// and listed. The original log, store and streams are kept. A failed read that is no damage ends the salvage.
// Data that the node has set aside is used wherever it has more than the node's present data.
//
// Not guaranteed: entries after an unreadable one that no checkpoint includes, and a group with unreadable
// state. The result differs from every other replica, so those must never return.
//
// Concurrency: no other goroutine or process may use the data directory.
package salvage
