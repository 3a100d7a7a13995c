// Package atrest is a file system that encrypts the contents of files with AES-256-CTR. Each file
// has its own key, derived from a data key and a random salt in the file's header. Callers see
// plain offsets and sizes. DESIGN.md has the format and the reasons.
//
// Guarantees: a file's key never encrypts different bytes at the same offset, across crashes, hard
// links, copies and restored volumes; a write that would need that fails with ErrOverwrite. Plain
// files stay readable. Rewrite is atomic and durable, and open handles follow the new file.
//
// Not guaranteed: integrity. Callers keep their own checksums, which detect damage but not
// deliberate changes. Names, sizes and times are not hidden. A file must not be changed except
// through one FS while it is open.
//
// Concurrency: an FS is safe from any goroutine, and so is a File except for Read, Write and Close.
package atrest
