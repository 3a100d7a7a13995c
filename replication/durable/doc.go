// Package durable changes directory entries and small files so that the changes survive a power
// loss. It also classifies file system errors: IsFull detects a full disk and OutOfFiles exhausted
// file descriptors. A SyncError is never either of those.
//
// Guarantees: the effect of a call that returns nil survives a power loss, including the names.
// Replace and Rename are atomic: a reader finds the old file or the new one. The content that Read
// returns is durable too. MakeDir also completes an earlier MakeDir that was interrupted. On macOS
// every sync is an F_FULLFSYNC. Restore repairs a file from the second copy that ReplaceWithCopy writes.
//
// Not guaranteed: which version remains after an error, or after a power loss during the call.
// Renaming a directory does not sync the files in it. A temporary file with the suffix ".next" may
// remain; the next Replace overwrites it. Errors are the file system's own, and name the file or
// directory.
//
// Concurrency: calls are independent, but must not run concurrently on the same name.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package durable
