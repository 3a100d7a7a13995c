// Package splitfile stores a large file in parts, so that its reader can free the disk as it
// advances. The first part has the file's name, and the others add their offset to it. An ordinary
// file is therefore a file of one part.
//
// Guarantees: each part is synced before the next is created.
//
// Not guaranteed: random access. A file is read in order, and written only at its end. The caller
// syncs the directory.
//
// Concurrency: one goroutine at a time uses a file.
package splitfile
