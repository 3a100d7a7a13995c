// Package pagecache is a disk in memory with the kernel's page cache above it, on which any call can be made to fail as
// Linux lets it fail. It is for tests; no shipped binary has it.
//
// A Disk is a vfs.FS. FailWith says which calls fail, and with what. Restart is the disk as the next process finds it
// after a kill -9, Evict takes clean pages from the cache, Cut is the disk after a power cut.
//
//	disk := pagecache.New(seed)
//	disk.FailWith(func(op errorfs.Op) error { ... })
//	... a process that ends ...
//	disk = disk.Restart()  // another one
//	disk = disk.Cut()      // the machine has lost its power
//
// Guarantees: after a failed sync of a file its pages are clean. Processes still read what was written, the next sync
// succeeds, and yet the disk has the former content. What is written to these pages later does not reach the disk
// either, until they are evicted or the machine has started anew: ext4 does so with preallocated space. Another file is
// written as ever. After a failed sync of a folder nothing on the disk can be changed any more, until a cut: a journal
// that could not be written ends the file system. A failed write has written half. Of any other failed call nothing was
// done. Cut keeps what was synced, and of the rest of the pages, and of a failed sync's, Keep percent. A folder's names
// are as at its last sync, or as after any later change.
//
// Not guaranteed: an order between folders, or between names and bytes. SyncTo syncs nothing.
//
// Concurrency: as vfs.FS asks. Restart, Evict and Cut may be called while others write; the Disks that they answer
// share nothing with theirs.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package pagecache
