// Package erasure removes the content of removed messages from a node's files: regularly, and when an administrator
// requests it for all sites. DESIGN.md lists the files and derives the deadline.
//
// Guarantees: content leaves the files within an hour after the history's window. A node reports a request as done only
// when its files have nothing that was removed before it, except for the safety copies that the report names. A node that
// misses a request, or loses power during it, does it after its start. No step drops what a standby, a backup, a rewind or
// a remaining message needs.
//
// Not guaranteed: the deadline while the node is down, its disk is full or damaged, or its log is kept for a site that is
// away. Files are deleted, and their blocks are not overwritten. Backups are only listed.
//
// Concurrency: everything may be called from any goroutine.
package erasure
