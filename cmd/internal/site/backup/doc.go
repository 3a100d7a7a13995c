// Package backup takes backups of a cluster over its replication link, and restores them into data
// directories.
//
// A backup holds the same data as a standby: a snapshot of every Raft group and the entries after
// it. The entries are stored in numbered files called log pieces. DESIGN.md describes the files.
//
// Guarantees: a backup that is listed as complete was once complete and on disk. No file is
// overwritten. Every file's SHA-256 is known from its name or the manifest, every entry's log
// position is checked, and a restore uses nothing that fails these checks. Two runs can share a
// location. An older backup is removed only after as many newer ones as are to be kept have been
// read back intact. Memory is bounded by the size of one log piece.
//
// Not guaranteed: secrecy without RunOptions.EncryptTo. The files contain messages, password hashes
// and shovel passwords.
//
// Concurrency: Run, List, Verify and a Past each belong to one goroutine; any number of them may
// share a Place.
package backup
