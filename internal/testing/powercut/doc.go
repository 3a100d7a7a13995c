// Package powercut is a file system that simulates power loss: after a process is killed, its
// unsynced changes can be undone. It is for tests; cmd/understudy includes it only with the build
// tag powercut.
//
// Changes go to the real files at once, so readers see them and a kill -9 alone loses nothing, as
// with the page cache. The previous state is first saved in a .power directory next to the files: a
// file's bytes until the file is synced, and a name until its directory is. Cut, called after the
// process has died, restores all or some of that state. Unsynced changes stay unsynced across a
// kill -9 and a restart.
//
// Guarantees: after Cut, a file has its content as of the last successful Sync, SyncData or full
// SyncTo. Each block of 512 or 4,096 bytes written since may instead hold the result of any of
// those writes. A file that has grown has its old length or ends with such a block; lost blocks in
// between are zero. Each directory independently has its entries as of its last sync, or as of any
// later change including all earlier ones. A synced file whose name was not synced is gone. A
// random seed determines what is kept.
//
// Not guaranteed: ordering between directories, or between names and contents, which some real file
// systems keep. Files changed directly (os.WriteFile) count as synced; a file created through FS
// must not be removed or replaced directly. A rename between directories is refused. Preallocation
// is invisible and is not undone.
//
// Concurrency: as vfs.FS requires, in one process at a time. A file's sync blocks writes to it, and
// a directory's sync blocks all name changes. Cut must run alone.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package powercut
