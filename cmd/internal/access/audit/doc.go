// Package audit writes a node's audit log: logins, refused logins and changes of permissions, as
// one JSON object per line.
//
// Guarantees: every line names a principal, which no two parties share even if they share a name.
// A line written by Keep survives a power failure, as do all earlier lines. A line written by Note
// is synced at most 100 ms after the previous sync. Note never waits for the disk, and its memory
// is bounded. Disk use is bounded too; the oldest lines are deleted first, but only newer changes
// displace a change. No line contains a password, a hash or message content. The next start discards
// an incomplete line, with a warning.
//
// Not guaranteed: delivery of a line that cannot be written, or that is noted while 1 MiB already
// waits for a stalled disk. The loss is logged, and no client is refused because of it. Of one user's
// denials, only the first 600 in a minute are written.
//
// Concurrency: a Log is safe for concurrent use.
package audit
