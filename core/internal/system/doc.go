// Package system is the state that only the system group has: users, permissions, the registry of vhosts,
// and parameters. Tables holds and reads it, and an Editor applies the commands.
//
// Guarantees: the same commands give the same rows and answers. An Editor reports every row that it changes or
// deletes to its Journal. A refused command changes nothing.
//
// Not guaranteed: that a registered vhost exists in its data group, or that a user's patterns are valid.
//
// Concurrency: none. Tables belong to one goroutine at a time.
package system
