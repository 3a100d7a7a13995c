// Package grouping decides which message of a queue with message groups may be delivered next, and to
// whom. It knows a message by its number, and a group by the digest of its key.
//
// Guarantees: a group's messages are offered in the order of their numbers. While some are in flight,
// the others are offered only to the same holder, and only within the limit. A group offers nothing
// while it drains, or one of its messages waits for a retry. The groups that can deliver take turns. No
// operation scans messages or groups, and a group without messages takes no memory.
//
// Not guaranteed: persistence. An Index is derived from a queue's messages. Only the order of turns and
// the drains are not, so the caller stores each Turn that a method returns, and passes it to Load after a
// restart.
//
// Concurrency: none. An Index belongs to one goroutine at a time.
package grouping
